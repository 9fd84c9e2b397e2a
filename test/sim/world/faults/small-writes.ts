/** Small writes fill the disks of all nodes. Reads, a restart and a deletion must then work on those disks, and so must later writes. */
import { integerBetween } from '../../../../src/base/random.js'
import { anyOf } from '../../../campaign/plan.js'
import type { FaultContext } from '../fault-context.js'
import { noteReached } from '../reached.js'
import { check } from '../workload/checks.js'
import type { Ballast } from '../workload/tally-transaction.js'

/** Deleting it makes room for the other clients, whose writes go on meanwhile. */
const deletedBytes = 300_000
/** Far more than the free space and the compacted logs can take. */
const writeCountMax = 200
/** A change of leader leaves an outcome open. Writes that keep timing out mean that the log has no room left. */
const unknownCountMax = 10

export async function fillWithSmallWrites(step: FaultContext): Promise<void> {
  const { operator, nodes, random, note } = step
  const { typed } = operator
  const machines = nodes.names.map((name) => nodes.machine(name))
  const deleted = await storeRow(step)
  const copiesOnWrite = anyOf(random, [false, true])
  note(`small writes fill the disks${copiesOnWrite ? ', which copy on write' : ''}`)
  // A full log alone refuses no write for good, because compaction frees it.
  const isLogFull = step.has('walDir') && anyOf(random, [false, true])
  const disks = machines.flatMap((machine) => (isLogFull ? machine.disks : machine.disk))
  for (const disk of disks) {
    disk.copiesOnWrite = copiesOnWrite
    disk.fill(integerBetween(random, 0, 1_500_000))
  }

  const written = await writeUntilRefused(step)
  noteReached('refused small write')
  await typed.checkBallast(deleted)
  if (anyOf(random, [false, true])) {
    note('power cut: all nodes, with no byte free')
    for (const machine of machines) machine.powerOff()
    for (const disk of disks) disk.fill(0)
    await typed.checkBallast(deleted)
  }
  await typed.deleteBallast(deleted)
  await typed.checkProgress()

  for (const disk of disks) disk.free()
  await operator.convergeUnaided()
  for (const ballast of written) await typed.checkBallast(ballast)
}

async function storeRow({ operator }: FaultContext): Promise<Ballast> {
  for (let count = 0; ; count++) {
    const ballast = await operator.typed.writeBallast(deletedBytes)
    if (ballast.outcome === 'stored') return ballast
    check(count < writeCountMax, 'no write is stored although the disks have room')
  }
}

/** A client would repeat a single write until its timeout, so these are transactions. */
async function writeUntilRefused({ operator, random }: FaultContext): Promise<Ballast[]> {
  const written: Ballast[] = []
  while (written.at(-1)?.outcome !== 'refused') {
    check(written.length < writeCountMax, 'no write is refused although the disks are full')
    const unknownCount = written.filter(({ outcome }) => outcome === 'unknown').length
    check(unknownCount < unknownCountMax, 'writes to full disks time out instead of being refused')
    const bytes = integerBetween(random, 20_000, 200_000)
    written.push(await operator.typed.writeBallast(bytes, 'transaction'))
  }
  return written
}
