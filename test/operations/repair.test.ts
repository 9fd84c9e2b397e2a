import { readdirSync } from 'node:fs'
import { test } from '../sim/world/virtual-test.js'

import { until } from '../../src/testing.js'
import { countRows, rowCount } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'

const names = ['n1', 'n2', 'n3'] as const

interface Report {
  readonly node: string
  readonly repairs: readonly { readonly partition: string; readonly state: string }[]
  readonly aside: readonly { readonly bytes: number }[]
}

function untilDone(nodes: VirtualNodes, node: string, partition: string): Promise<Report> {
  return until(async () => {
    const { stdout, stderr } = await nodes.command(['repair', '--json'], names)
    const reports = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Report)
    const found = reports.find((report) => report.node === node)
    if (found === undefined) throw new Error(stderr)
    const repair = found.repairs.find((each) => each.partition === partition)
    return repair?.state === 'done' && found
  })
}

test('S14: nodes whose logs rotted heal by themselves, and the command does it by hand', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(names)
  await nodes.writeEverywhere(names)
  await nodes.corrupt('n3', { default: 'k7', _control: 'n1' })

  await nodes.start('n3', names)

  const healed = await untilDone(nodes, 'n3', 'default')
  await untilDone(nodes, 'n3', '_control')
  t.true((healed.aside[0]?.bytes ?? 0) > 0)
  await nodes.untilVoters('n3', 3)
  t.is(await nodes.ask(['n3'], countRows), rowCount)

  await nodes.untilCaughtUp()
  const asked = await nodes.command(['repair', 'n2', '--wait'], names)
  t.is(asked.code, 0, asked.stderr)
  t.regex(asked.stderr, /n2: default: waiting/)
  t.regex(asked.stdout, /n2 +default .* done/)
  await nodes.untilVoters('n1', 3)
  await nodes.untilCaughtUp()
  await nodes.kill('n1')
  t.is(await nodes.ask(['n2', 'n3'], countRows), rowCount)

  t.regex(await nodes.forgetRepairs(['n2', 'n3']), /removed/)
  for (const name of ['n2', 'n3'] as const) {
    t.false(readdirSync(nodes.dataDir(name)).some((each) => each.startsWith('damaged-')))
  }
})
