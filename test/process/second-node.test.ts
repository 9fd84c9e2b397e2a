import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'

import { KeyValueMachine, Node } from '../../src/index.js'
import { freePorts } from '../../src/testing/free-ports.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const fixture = fileURLToPath(new URL('fixtures/cluster-workers.js', import.meta.url))
const openInWorkers = async (...places: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [fixture, ...places])).stdout.trim()

test.serial('only one worker of node:cluster gets a directory, or a port', async (t) => {
  const [first, second] = [temporaryDirectory(t), temporaryDirectory(t)]
  const [port = '', other = ''] = (await freePorts(2)).map(String)

  t.is(await openInWorkers(first, port, first, other), 'ERR_LOCKED,open')
  t.is(await openInWorkers(first, port, second, port), 'ERR_IO,open')
})

test.serial(
  'a second node is refused with the recipe, writes nothing, and opens once the first has closed',
  async (t) => {
    const [listen = '', clientListen = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const open = (dataDir: string) =>
      Node.open({
        cluster: 'reload',
        nodeId: 'n1',
        dataDir,
        listen,
        clientListen,
        machines: { store: () => new KeyValueMachine() },
      })
    const [used, unused] = [temporaryDirectory(t), temporaryDirectory(t)]
    const node = await open(used)
    t.teardown(() => node.close())
    await node.whenOpen('default')

    await t.throwsAsync(open(used), { code: 'ERR_LOCKED', message: /guide\/frameworks.md/ })
    await t.throwsAsync(open(unused), { code: 'ERR_IO', message: /guide\/frameworks.md/ })
    t.deepEqual(readdirSync(unused), [])

    await node.close()
    for (const dataDir of [used, unused]) await (await open(dataDir)).close()
  },
)
