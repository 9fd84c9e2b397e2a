/** How entries fall into batches and runs differs between replicas, so it must decide nothing. */
import test from 'ava'

import { Applier } from '../../src/apply/applier.js'
import type { Settler } from '../../src/apply/batch-plan.js'
import { encodeSessionCommand } from '../../src/apply/command.js'
import { Refused } from '../../src/apply/refusal.js'
import { encodeSessions } from '../../src/apply/session-codec.js'
import type { CommittedBatch } from '../../src/apply/state-machine.js'
import { asIndex } from '../../src/base/ids.js'
import { integerBetween, SeededRandom } from '../../src/base/random.js'
import { encodeCommand } from '../../src/key-value/codec.js'
import { encodeExtendedCommand } from '../../src/key-value/extended-commands.js'
import { encodeExtendedQuery } from '../../src/key-value/extended-queries.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { entryKinds } from '../../src/raft/entry-range.js'
import { batchOf, encodeProposal, encodeRefused } from '../support/entries.js'
import type { Entry } from '../support/entries.js'

type Below = (limit: number) => number

function belowOf(seed: number): Below {
  const random = new SeededRandom(seed)
  return (limit) => integerBetween(random, 0, limit - 1)
}

/** @param isPlain whether a put or delete has its usual form, which the addon applies. */
function commandOf(below: Below, isPlain: boolean): Uint8Array {
  const key = `${['k', 'k', 'é', 'long'.repeat(10)][below(4)]}${below(20)}`
  const value = Buffer.alloc([256, 250, below(40), below(6000)][below(4)]!, below(256))
  const kind = below(12)
  if (kind < 2) {
    const step =
      kind === 0 ? { kind: 'put', key, value, ttlMs: 60_000, lease: 0 } : { kind: 'get', key }
    const transaction = { kind: 'transaction', comparisons: [], success: [step], failure: [] }
    return encodeExtendedCommand(transaction as Parameters<typeof encodeExtendedCommand>[0])
  }
  const bytes = encodeCommand(kind < 4 ? { kind: 'delete', key } : { kind: 'put', key, value })
  // The same array, with its length in 16 bits.
  const form = isPlain
    ? bytes
    : Buffer.concat([Buffer.of(0xdc, 0, bytes[0]! & 15), bytes.subarray(1)])
  return below(100) === 0 ? form.subarray(0, -1) : form
}

/** Sessions that pipeline, retry, leave gaps, overrun their windows and expire, between freezes and refusals. */
function logOf(below: Below, isPlain: boolean): Entry[] {
  const log: Entry[] = []
  const sessions: { session: number; next: number; acknowledgedSequence: number }[] = []
  const addOwn = (command: Parameters<typeof encodeSessionCommand>[0]): number =>
    log.push({ kind: entryKinds.session, bytes: encodeSessionCommand(command) })
  while (log.length < 2_000) {
    if (sessions.length === 0 || below(30) === 0) {
      const limits = { sessionsMax: 4, answersMax: 10 + below(100) }
      const session = addOwn({ kind: 'open-session', limits, owner: null })
      sessions.push({ session, next: 1, acknowledgedSequence: 0 })
    }
    if (below(4) === 0) addOwn({ kind: below(10) === 0 ? 'freeze' : 'thaw', epoch: 0 })
    const own = below(8) === 0 ? null : sessions.at(-1 - below(Math.min(5, sessions.length)))!
    if (own !== null && below(4) > 0) own.acknowledgedSequence = Math.max(0, own.next - below(10))
    let sequence = Math.max(1, (own?.next ?? 0) + (below(5) === 0 ? 2 - below(20) : 0))
    for (let left = 1 + below(30); left > 0; left--) {
      const stamp = own && { ...own, session: asIndex(own.session), sequence: sequence++ }
      const bytes =
        stamp !== null && below(50) === 0
          ? encodeRefused(new Refused('ERR_STATE_FULL', 'full'), stamp)
          : encodeProposal(commandOf(below, isPlain), stamp)
      log.push({ kind: entryKinds.normal, bytes })
      if (stamp?.sequence === own?.next && own !== null && below(200) > 0) own.next += 1
    }
  }
  return log
}

const hex = (bytes: unknown): string =>
  bytes instanceof Uint8Array ? Buffer.from(bytes).toString('hex') : ''

/** Every answer, the sessions, the watch history and the snapshot. */
async function outcomeOf(log: readonly Entry[], nextCount: () => number, machine: KeyValueMachine) {
  const applier = new Applier(machine, { appliedIndex: asIndex(0) })
  const seen: string[] = []
  let longestRun = 0
  const settler: Settler = {
    settle: (index, _term, answer, refusal) =>
      seen.push(`${index} ${answer?.index} ${hex(answer?.result)} ${refusal?.code}`),
    settleRun: ({ index, term, count, position }, results) => {
      longestRun = Math.max(longestRun, count)
      for (let at = 0; at < count; at++) {
        const answer = { index: asIndex(index + at), result: results.at(position + at) }
        settler.settle(answer.index, term, answer, null)
      }
    },
  }
  for (let at = 0; at < log.length; at = applier.appliedIndex) {
    await applier.apply(batchOf(at + 1, ...log.slice(at, at + nextCount())), settler)
  }
  seen.push(hex(encodeSessions(applier.sessions.records())), `${machine.stateBytes}`)
  seen.push(applier.skipped.list().join())
  seen.push(hex(await machine.query(encodeExtendedQuery({ kind: 'watch', range: {}, after: 0 }))))
  const moment = { index: applier.appliedIndex, signal: new AbortController().signal }
  for await (const chunk of machine.snapshot(moment)) seen.push(hex(chunk))
  machine.close()
  return { seen, longestRun }
}

class CountingMachine extends KeyValueMachine {
  appliedCount = 0

  override apply(batch: CommittedBatch): readonly Uint8Array[] {
    this.appliedCount += batch.length
    return super.apply(batch)
  }
}

for (const seed of [1, 2, 3]) {
  test(`runs in the addon give what single entries give in a subclass (seed ${seed})`, async (t) => {
    const [below, subclass] = [belowOf(100 + seed), new CountingMachine()]

    const runs = await outcomeOf(
      logOf(belowOf(seed), true),
      () => 1 + below(100),
      new KeyValueMachine(),
    )
    const singles = await outcomeOf(logOf(belowOf(seed), false), () => 1, subclass)

    t.deepEqual(runs.seen, singles.seen)
    t.true(runs.longestRun > 20)
    t.true(subclass.appliedCount > 300, `${subclass.appliedCount}`)
  })
}
