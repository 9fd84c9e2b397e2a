/** A write of 10 to 150 % of the free space. Whether it is stored or refused, the database must stay writable on the same disks. */
import { integerBetween } from '../../../../src/base/random.js'
import { anyOf } from '../../../campaign/plan.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { noteReached } from '../reached.js'
import { check } from '../workload/checks.js'
import { drawDisks } from './disks.js'

/** A smaller write does not count as large, and a larger one only costs time. */
const writeBytes = 1_100_000

export async function writeOnSmallDisks({
  operator,
  nodes,
  random,
  note,
}: FaultContext): Promise<void> {
  const machines = nodes.names.map((name) => nodes.machine(name))
  const percent = anyOf(random, [10, 30, 35, 45, 60, 90, 150])
  const roomy = anyOf(random, [null, anyOf(random, machines)])
  const victim = anyOf(random, [null, anyOf(random, machines)])
  note(`large write: ${percent} % of the free space`)
  for (const machine of machines)
    for (const disk of machine === roomy ? [] : drawDisks(machine, random))
      disk.fill(Math.floor((100 * writeBytes) / percent))
  victim?.disk.interruptAfter(integerBetween(random, 1, 1_500), () => victim.powerOff())

  const ballast = await operator.typed.writeBallast(writeBytes)
  const { outcome } = ballast
  note(`large write: ${outcome}`)
  check(
    outcome !== 'refused' || percent > 10,
    `a write of ${percent} % of the free space was refused`,
  )
  await operator.typed.checkProgress()
  await eventually('a majority frees the temporary pages of the large write', () => {
    const holding = machines.filter(({ disk }) => disk.temporaryBytes > writeBytes / 2)
    expect(holding.length < machines.length / 2, `${holding.length} nodes keep them`)
  })
  await operator.typed.checkProgress()
  await operator.typed.checkBallast(ballast)
  noteReached('large write')

  victim?.disk.cancelInterruption()
  for (const disk of machines.flatMap(({ disks }) => disks)) disk.free()
  for (const name of nodes.names)
    if (/ENOSPC|disk is full/.test(nodes.exitMessageOf(name))) await nodes.restart(name)
  await operator.convergeUnaided()
}
