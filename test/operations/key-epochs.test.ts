import { copyFileSync } from 'node:fs'
import { test } from '../sim/world/virtual-test.js'

import type { Client } from '../../src/client.js'
import { createKeyFile, rotateKeyFile } from '../../src/log.js'
import { until } from '../../src/testing.js'
import { clustor, untilOutput } from '../cluster/command.js'
import { countRows, rowCount, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import type { Name } from '../cluster/started-nodes.js'

const three = ['n1', 'n2', 'n3'] as const

const epochsOf = async ({ cluster }: Client): Promise<string> =>
  (await cluster.keys()).map(({ active }) => active).join()

test('a cluster changes its keys while it runs, and only when every node holds the same ones', async (t) => {
  const nodes = await VirtualNodes.create(t, ['--log-keep-bytes=0'])
  const file = (name: Name): string => `${nodes.dataDir(name)}.keys`
  const start = (name: Name): Promise<void> =>
    nodes.start(name, name === 'n4' ? nodes.listenOf('n1') : three, [`--keys-file=${file(name)}`])
  createKeyFile(file('n4'))
  const oldKeys = `${file('n4')}.old`
  copyFileSync(file('n4'), oldKeys)
  for (const name of three) copyFileSync(file('n4'), file(name))
  await Promise.all(three.map(start))
  await using client = await nodes.client(three)
  await writeRows(client, 'before')

  rotateKeyFile(file('n1'))
  rotateKeyFile(file('n2'))
  await untilOutput(
    () => nodes.command(['keys', 'activate', '--timeout=3s'], three),
    /2 was not activated: n2 holds other keys under it than n1, n3 lacks it/,
  )
  await writeRows(client, 'meanwhile')
  await until(async () => (await epochsOf(client)) === '1,1,1')

  const activated = nodes.command(['keys', 'activate', '--timeout=30s'], three)
  for (const name of ['n2', 'n3'] as const) copyFileSync(file('n1'), file(name))
  t.is((await activated).stdout, 'every node writes with key epoch 2\n')
  await writeRows(client, 'after')
  await t.throwsAsync(client.cluster.activateKeys({ epoch: 1 }), { message: /only rise/ })

  // The old keys no longer open the log, and a newer file changes nothing until it is activated.
  t.regex(await verifyStopped(nodes, 'n3', oldKeys), /ERR_KEY_UNKNOWN_EPOCH/)
  rotateKeyFile(file('n3'))
  await start('n3')
  await nodes.untilCaughtUp()
  await untilOutput(() => nodes.command(['keys', 'status'], three), /n3 +2 +1,2,3 /)

  // A node that joins with the old file needs a snapshot that it cannot read yet.
  t.is((await nodes.command(['snapshot', 'create'], three)).code, 0)
  await start('n4')
  await until(async () =>
    (await nodes.command(['why', 'key-epoch-missing'], ['n1'])).stdout.startsWith(
      'n4 cannot use the active key',
    ),
  )
  copyFileSync(file('n1'), file('n4'))
  await until(async () => (await epochsOf(client)) === '2,2,2,2')
  await nodes.untilVoters('n4', 4)
  t.not(Reflect.get(await nodes.status('n4'), 'firstIndex'), 1)
  t.regex(await verifyStopped(nodes, 'n4', oldKeys), /ERR_KEY_UNKNOWN_EPOCH/)
  t.is(await countRows(client), 3 * rowCount)
})

async function verifyStopped(nodes: VirtualNodes, name: Name, keys: string): Promise<string> {
  await nodes.stop(name, 'SIGKILL')
  const { stdout, stderr } = await clustor([
    'log',
    'verify',
    `${nodes.dataDir(name)}/default`,
    `--keys=${keys}`,
  ])
  return stdout + stderr
}
