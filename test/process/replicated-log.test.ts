import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { packageRoot } from '../../src/cli/package-root.js'
import { DurableLog, KeyRing, type TermEntry } from '../../src/log.js'
import { freePorts, until } from '../../src/testing.js'
import { collect } from '../support/collect.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

interface Side {
  type(lines: readonly string[]): void
  /** Waits for a line of output that matches the pattern. */
  prints(pattern: string): Promise<void>
  output(): string
  kill(): Promise<void>
}

function start(t: ExecutionContext, ...words: readonly string[]): Side {
  const example = join(packageRoot(), 'docs/examples/replicated-log.mjs')
  const child = spawn(process.execPath, [example, ...words], { stdio: ['pipe', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  let output = ''
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL')
    await closed
  }
  t.teardown(kill)
  return {
    kill,
    output: () => output,
    type: (lines) => child.stdin.write(`${lines.join('\n')}\n`),
    prints: async (pattern) => {
      const line = new RegExp(`^${pattern}\n`, 'm')
      await until(() => line.test(output), { timeoutMs: 60_000 })
    },
  }
}

const lines = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix} ${at}`)

async function contentsOf(directory: string): Promise<{ entries: TermEntry[]; values: unknown }> {
  const keys = KeyRing.fromFile(join(directory, 'keys.json'))
  const { log } = await DurableLog.open({ directory, keys })
  const entries = (await collect(log.readBatches())).flat()
  await log.close()
  return { entries, values: log.values }
}

const lastReplicated = (side: Side): number =>
  Number([...side.output().matchAll(/^replicated (\d+)\n/gm)].at(-1)?.[1])

test('docs/examples/replicated-log.mjs keeps what it calls replicated through kills, a failover and a snapshot', async (t) => {
  const [first, second, third] = [
    temporaryDirectory(t),
    temporaryDirectory(t),
    temporaryDirectory(t),
  ]
  const port = String((await freePorts(1))[0])

  // The follower catches up and is killed, so only the primary has the entries from 21 on.
  let primary = start(t, 'primary', first, port, '1')
  primary.type(lines('shared', 20))
  await primary.prints('durable 20')
  let follower = start(t, 'follower', second, port)
  await primary.prints('replicated 20')
  await follower.kill()
  primary.type(lines('lost', 500))
  await primary.prints('durable 30')
  await primary.kill()
  t.is(lastReplicated(primary), 20)

  // They change roles, and both are killed while entries flow.
  primary = start(t, 'primary', second, port, '2')
  follower = start(t, 'follower', first, port)
  await follower.prints('truncated from 21')
  primary.type(lines('flowing', 3_000))
  await primary.prints('replicated \\d{3,}')
  await Promise.all([primary.kill(), follower.kill()])
  const replicated = lastReplicated(primary)
  const { entries: copied } = await contentsOf(first)
  const { entries: written } = await contentsOf(second)
  t.true(Math.min(copied.length, written.length) >= replicated)
  t.deepEqual(copied.slice(0, replicated), written.slice(0, replicated))

  // The follower falls behind a snapshot, and then outlives a restart of the primary.
  const snapshotIndex = written.length + 1
  primary = start(t, 'primary', second, port, '3')
  const other = start(t, 'follower', third, port)
  primary.type(['missed'])
  await primary.prints(`replicated ${snapshotIndex}`)
  await other.kill()
  primary.type(['/snapshot', ...lines('late', 10)])
  await primary.prints(`durable ${snapshotIndex + 10}`)
  follower = start(t, 'follower', first, port)
  await follower.prints(`installed snapshot ${snapshotIndex}`)
  await primary.kill()
  primary = start(t, 'primary', second, port, '4')
  primary.type(lines('last', 10))
  await primary.prints(`replicated ${snapshotIndex + 20}`)
  await Promise.all([primary.kill(), follower.kill()])

  const contents = await contentsOf(first)
  t.is(contents.entries.length, 20)
  t.deepEqual(contents, await contentsOf(second))
  await t.throwsAsync(DurableLog.open({ directory: first }), { code: 'ERR_KEY_UNKNOWN_EPOCH' })
})
