/** npm run sim:crash-points: the power fails at every call of taking, cutting, installing and repairing, on the real log. The next
 *  start must find the old state or the new one, and from the old one the work must succeed. */
import assert from 'node:assert/strict'

import { crashKinds } from '../../support/memory-files.js'
import { Machine } from './machine.js'
import { before, describe, prepare, scenarios } from './scenarios.js'
import type { Scenario } from './scenarios.js'

/** Lets the power fail at a call, counted from 1. */
type Arm = (machine: Machine, call: number) => void

/** Of the writes that the log has not synced, each image keeps others. */
const imagesPerLogCall = 5
const callsMax = 200

const arms: readonly Arm[] = [
  ...crashKinds.map((kind): Arm => ({ files, logDisk }, call) => {
    files.crashAt(call, kind, () => {
      logDisk.powerOffAfter(0)
    })
  }),
  ...Array.from({ length: imagesPerLogCall }, (): Arm => ({ logDisk }, call) => {
    logDisk.powerOffAfter(call - 1)
  }),
]

let images = 0
for (const scenario of scenarios) {
  const states: string[] = []
  for (const arm of arms) states.push(...(await crashEverywhere(scenario, arm)))
  assert.deepEqual(new Set(states), new Set([before, scenario.after]))
  const oldCount = states.filter((state) => state === before).length
  console.log(
    `${scenario.name}: ${oldCount} images of the old state, ${states.length - oldCount} of the new one`,
  )
}
console.log(`${images} passed, 0 failed`)

/** Crashes at one call after the other, until the work ends before its call comes. @returns what each start found. */
async function crashEverywhere(scenario: Scenario, arm: Arm): Promise<readonly string[]> {
  const states: string[] = []
  for (let call = 1; call <= callsMax; call++) {
    const machine = new Machine(++images)
    const storage = await machine.run(prepare(machine))
    arm(machine, call)
    const [{ status }] = await Promise.allSettled([machine.run(scenario.work(storage, machine))])
    states.push(await recover(scenario, machine))
    if (status === 'rejected') continue
    assert.equal(states.at(-1), scenario.after, `${scenario.name} was done, and is not`)
    return states
  }
  throw new Error(`${scenario.name} never succeeds`)
}

async function recover(scenario: Scenario, machine: Machine): Promise<string> {
  machine.restart()
  const { storage, state } = await machine.run(describe(machine))
  if (state === before) await machine.run(scenario.work(storage, machine))
  machine.restart()
  assert.equal((await machine.run(describe(machine))).state, scenario.after)
  return state
}
