import { test } from '../sim/world/virtual-test.js'

import type { Reason } from '../../src/telemetry/explanations.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { countRows, rowCount, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'

const names = ['n1', 'n2', 'n3'] as const

/** Resolves with the reasons of a code as soon as `clustor why` reports any. */
const untilTold = (nodes: VirtualNodes, code: string): Promise<readonly Reason[]> =>
  until(async () => {
    const { stdout } = await nodes.command(['why', code, '--json'], names)
    const { reasons } = JSON.parse(stdout) as { reasons: readonly Reason[] }
    return reasons.length > 0 && reasons
  })

test('with two of three copies corrupt, why names the intact one, and its command heals', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(names)
  await nodes.ask(names, (client) => writeRows(client, 'rotting'))
  await nodes.writeEverywhere(names)
  await Promise.all(names.map((name) => nodes.kill(name, 'SIGTERM')))
  for (const name of ['n1', 'n2']) await nodes.corrupt(name, { default: 'rotting7' })
  const starts = Promise.all(names.map((name) => nodes.start(name, names)))

  const [reason, ...others] = await untilTold(nodes, 'majority-damaged')

  t.regex(reason?.sentence ?? '', /corrupt or missing on n1 and n2; n3 has an intact copy/)
  t.deepEqual(others, [])
  const [, command = ''] = /stop n3, run `clustor ([^`]+)`/.exec(reason?.help ?? '') ?? []
  await nodes.kill('n3', 'SIGTERM')
  const forced = await clustor(command.split(' '))
  t.is(forced.code, 0, forced.stderr)
  await nodes.start('n3', names)
  await starts
  await nodes.untilVoters('n3', 3)
  await until(async () => !(await nodes.command(['why'], names)).stdout.includes('is repairing'))
  await nodes.untilCaughtUp()
  await nodes.kill('n3')
  t.is(await nodes.ask(['n1', 'n2'], countRows), 2 * rowCount)
})
