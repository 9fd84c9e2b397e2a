/** A node with relative paths, while its working directory is changed, renamed or removed. */
import { realpathSync } from 'node:fs'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { freePorts } from '../../src/testing.js'
import { testNeeding } from '../support/needs.js'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

type Body = (t: ExecutionContext) => Promise<void>

const linuxTest = (title: string, body: Body): void =>
  testNeeding('Linux', process.platform === 'linux', title, body)

async function run(t: ExecutionContext, scenario: string) {
  const program = new URL('fixtures/move-working-directory.js', import.meta.url)
  const parent = realpathSync(temporaryDirectory(t))
  const [port] = await freePorts(1)
  const { stdout } = await runFixture(program, [parent, scenario, String(port)])
  return { parent, result: JSON.parse(stdout) as { readonly problems: readonly string[] } }
}

const survived = { counts: [10, 1], refusal: 'ERR_LOCKED', showsPin: false, problems: [] }

linuxTest('a node stays in its directory when the working directory changes', async (t) => {
  const { result } = await run(t, 'leave')

  t.deepEqual<object, object>(result, { ...survived, app: ['backup', 'data'], site: ['app'] })
})

linuxTest('a node goes on when a deployment replaces the working directory', async (t) => {
  const { result } = await run(t, 'rename')

  t.deepEqual<object, object>(result, { ...survived, app: [], site: ['app', 'app.old'] })
})

test('so does a node that cannot use /proc', async (t) => {
  const { result } = await run(t, 'rename-without-proc')

  t.deepEqual<object, object>(result, { ...survived, app: [], site: ['app', 'app.old'] })
})

linuxTest('a node follows a renamed ancestor, also after the program has left it', async (t) => {
  const { result } = await run(t, 'rename-ancestor-and-leave')

  t.deepEqual<object, object>(result, { ...survived, app: [], site: ['app'] })
})

linuxTest('a mount of a node in a thread goes on in a renamed working directory', async (t) => {
  const { parent, result } = await run(t, 'mount')

  const recorded = `${parent}/site/app/data`
  t.like(result, { counts: [10], app: [], problems: [], recorded, heldCount: 0 })
})

linuxTest(
  'a program gets the paths that it has configured, for as long as they hold',
  async (t) => {
    const { parent, result } = await run(t, 'paths')

    t.like(result, {
      directory: 'data/own/machine',
      afterLeaving: `${parent}/site/app/data/own/machine`,
      warning: 'CLUSTOR_CHDIR',
      afterClosing: `${parent}/site/app/data/own/machine`,
      heldCount: 0,
    })
    t.deepEqual((result as { files?: unknown }).files, ['data/default/machine/state.db'])
  },
)

linuxTest(
  'a node whose directory is removed says so, and leaves its successor alone',
  async (t) => {
    const { parent, result } = await run(t, 'remove')

    t.like(result, { isAcknowledged: false, app: [] })
    const problems = result.problems.join('\n')
    t.true(problems.includes(`ERR_LOG_CORRUPT: n1 has stopped serving`), problems)
    t.true(problems.includes(`its data directory ${parent}/site/app/data was deleted`), problems)
    t.notRegex(problems, /\/proc\//)
  },
)
