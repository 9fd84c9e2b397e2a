import { readFileSync } from 'node:fs'
import path from 'node:path'

import { until } from '../../src/testing.js'
import { testNeeding } from '../support/needs.js'
import { FaultyCluster } from './disk-faults/faulty-cluster.js'
import { hasFaultyDisk, needsOfFaultyDisk } from './disk-faults/faulty-disk.js'
import type { Fault } from './disk-faults/faulty-disk.js'
import { addressOf, call } from './lifecycle/program.js'
import { craton } from './lifecycle/programs.js'

const events = '/v1/tenants/1/events'
/** More than a page, so that later appends do not write all dropped bytes again. */
const large = { subject: 'large', type: 'Filler', data: 'x'.repeat(20_000) }

/** Whether the node has synced all its events: `meta/state.json` has the checkpoint of those that it has. */
async function isSynced({ victim }: FaultyCluster): Promise<boolean> {
  const newest = await (await fetch(`http://${addressOf(victim)}/v1/log/checkpoint`)).text()
  const text = readFileSync(path.join(victim.dataDirectory, 'meta/state.json'), 'utf8')
  const { checkpoint } = JSON.parse(text) as { checkpoint: string }
  const sizeOf = (note: string): string | undefined => note.split('\n')[1]
  return sizeOf(checkpoint) === sizeOf(newest)
}

/** Appends a large event, and waits until a call fails. */
async function appendInto(faulty: FaultyCluster, fault: Fault): Promise<void> {
  const { disk, victim } = faulty
  // The sync of an earlier event would meet the fault before this append is acknowledged.
  await until(() => isSynced(faulty))
  disk.arm(fault)
  await call(victim, events, { events: [large] })
  await until(() => disk.isHit)
}

/** Resolves with the answer of `/ready` on the port of the probes, once that matches. */
function untilReady({ victim }: FaultyCluster, pattern: RegExp): Promise<Response> {
  return until(async () => {
    const response = await fetch(`http://${addressOf(victim, 2)}/ready`)
    return pattern.test(await response.text()) && response
  })
}

async function readLarge({ victim }: FaultyCluster): Promise<unknown[]> {
  const page = await call<{ events: { data: unknown }[] }>(victim, `${events}?stream=large`)
  return page.events.map(({ data }) => data)
}

for (const error of ['EIO', 'EIO-cached'] as const) {
  const title = `craton writes again what a failed sync of its segment has dropped (${error})`
  testNeeding(needsOfFaultyDisk, hasFaultyDisk, title, async (t) => {
    const faulty = await FaultyCluster.start(t, craton, 1)
    await appendInto(faulty, { file: 'log/current.segment', call: 'sync', error })
    await faulty.cluster
      .process('n1')
      .printed(
        /EIO.*current\.segment.*node restarts|node restarts.*EIO.*current\.segment/,
        'stderr',
      )
    await faulty.write()
    await faulty.stopVictim()
    await faulty.startVictim()

    t.deepEqual(await readLarge(faulty), [large.data])
    t.deepEqual(await faulty.cluster.surplus(), [0])
  })
}

testNeeding(
  needsOfFaultyDisk,
  hasFaultyDisk,
  'craton reports the error while its state cannot be synced, and then takes appends again',
  async (t) => {
    const faulty = await FaultyCluster.start(t, craton, 1)
    await appendInto(faulty, { file: 'meta/state/*', call: 'sync', error: 'EIO-lasting' })
    t.is((await untilReady(faulty, /meta\/state.*Input\/output error/)).status, 503)
    await faulty.cluster.untilPrints('n1', 'why', /meta\/state.*Input\/output error/)

    faulty.disk.heal()
    await faulty.write()
    t.is((await untilReady(faulty, /"appends":\{"status":"ok"/)).status, 200)
    await faulty.cluster.untilPrints('n1', 'why', /has restarted itself after/)
    t.deepEqual(await readLarge(faulty), [large.data])
  },
)

testNeeding(
  needsOfFaultyDisk,
  hasFaultyDisk,
  'craton goes on reading when a full disk has failed a write of its state, and says why appends fail',
  async (t) => {
    const faulty = await FaultyCluster.start(t, craton, 1)
    await appendInto(faulty, { file: 'meta/state/*.log', call: 'write', error: 'full' })
    await untilReady(faulty, /meta\/state.*No space left on device/)
    await faulty.cluster.untilPrints('n1', 'why', /Appends on .* fail: .*No space left on device/)
    await t.throwsAsync(craton.write(faulty.victim, 'refused'), { message: /507.*disk_full/ })
    t.deepEqual(await readLarge(faulty), [large.data])

    faulty.disk.heal()
    await faulty.write()
    await faulty.stopVictim()
    await faulty.startVictim()
    t.deepEqual(await readLarge(faulty), [large.data])
    t.deepEqual(await faulty.cluster.surplus(), [0])
  },
)
