/** npm run sim:rot -- --trials N [--seed S] [--trace FILE]: logs and snapshots rot in clusters under load and faults, on the real log.
 *
 *  A trial is damage that a node has found. It ends with the replica replaced from the others, or, where the others are no majority,
 *  with a cluster that stands still. All checkers of the simulator watch every step. */
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'

import { LogDisk } from '../log-disk.js'
import { runSeed } from '../run-seed.js'

const { values } = parseArgs({
  options: {
    trials: { type: 'string', default: '200' },
    seed: { type: 'string', default: '1' },
    trace: { type: 'string' },
  },
})
if (!/^\d+ \d+$/.test(`${values.trials} ${values.seed}`)) {
  console.error('--trials and --seed need whole numbers')
  process.exit(2)
}

/** A cluster serves for many trials: later ones meet cut logs, and members that were replaced before. */
const rotRounds = 16
const counts = {
  repaired: 0,
  stoppedWithoutMajority: 0,
  failed: 0,
  logs: 0,
  snapshots: 0,
  installs: 0,
}
const passed = (): number => counts.repaired + counts.stoppedWithoutMajority
// Errors are made by the thousand and shown by their message.
Error.stackTraceLimit = 0
for (let seed = Number(values.seed); passed() + counts.failed < Number(values.trials); seed++) {
  await run(seed)
  if (seed % 100 === 0) console.error(`after seed ${seed}: ${JSON.stringify(counts)}`)
}
console.log(JSON.stringify(counts))
console.log(`${passed()} passed, ${counts.failed} failed`)
process.exitCode = counts.failed > 0 ? 1 : 0

async function run(seed: number): Promise<void> {
  const { faults, failure, traceText } = await runSeed(seed, {
    createDisk: (random, faultCounts) => new LogDisk(random, faultCounts),
    keepsTrace: values.trace !== undefined,
    rotRounds,
  })
  if (values.trace !== undefined) writeFileSync(values.trace, traceText)
  if (failure !== null) {
    counts.failed += 1
    console.error(`seed ${seed}: ${failure}`)
    console.error(`  replay: npm run sim:rot -- --trials 1 --seed ${seed} --trace trace.txt`)
    return
  }
  counts.repaired += faults.logReplaced
  counts.stoppedWithoutMajority += faults.rotBeyondRepair
  counts.logs += faults.bitRot
  counts.snapshots += faults.snapshotRot
  counts.installs += faults.snapshotInstalled
}
