/** Has a slow disk fetch the cold pages of waiting calls together (docs/reference/database-files.md, "Uncached pages").
 *
 *  Each call runs until it needs a page that the system has not cached. That read is started, and the call is rolled back. All of this
 *  happens on a connection of its own, whose writes the page store never takes. */
import type { CommittedEntry } from '../../apply/state-machine.js'
import { withWholeSeed } from '../../machine/entries/caller-time.js'
import { headerBytes, statementsFormat, timeOf } from '../../machine/entries/entries.js'
import type { CommandEntry } from '../../machine/entries/entries.js'
import { EntryContext } from '../../machine/state/command-context.js'
import { Effects } from '../../machine/state/effects.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { fenceRefusal, synchronous } from '../../machine/state/run-handler.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { CallerScope, WritingConnection } from '../../sqlite/page-log/writing-connection.js'
import { decodeAny } from '../entries/recorded-entry.js'
import { decodeStatements } from '../statements/statements-entry.js'
import type { StepList } from '../statements/steps.js'
import { findKey } from './engine-tables.js'
import { NoteTaker } from './note.js'
import { fitsSavepoint, runStatements } from './run-statements.js'

/** No further call begins after this long, and the SQL of one call is interrupted after as long. */
const limitMs = 10
/** Decoding cannot be interrupted. */
const payloadBytesMax = 64 * 1024
/** The share of cold reads is judged over at least this many calls. */
const sampleCount = 16
/** With fewer cold reads for each call, a second run of all calls costs more than it saves. */
const coldShareMin = 0.25
/** Rehearsals hide how slow the disk is. So they pause after this long, until reads have been slow again. */
const periodMs = 2_000

/** Decides when the leader of one database rehearses, and does it. */
export class Rehearsals {
  readonly #machine: MachineParts
  #untilMs = -Infinity
  #runCount = 0
  #sample = { callCount: 0, fetchCount: 0 }

  constructor(machine: MachineParts) {
    this.#machine = machine
  }

  /** Call it for each proposal that really runs. */
  noteRun(): void {
    this.#runCount += 1
  }

  isDue(log: PageLog): boolean {
    if (this.#machine.code.newest.rehearses === undefined) return false
    if (this.#runCount >= sampleCount) {
      const isSlow = log.takeSlowReadCount() >= coldShareMin * this.#runCount
      if (isSlow) this.#untilMs = performance.now() + periodMs
      this.#runCount = 0
    }
    return performance.now() < this.#untilMs
  }

  run(log: PageLog, waiting: Iterable<CommittedEntry>, nowMs: number): void {
    const endMs = performance.now() + limitMs
    for (const proposal of waiting) {
      const fetchCount = this.#rehearse(log, proposal, Math.max(nowMs, timeOf(proposal.payload)))
      this.#noteFetches(fetchCount)
      if (performance.now() >= Math.min(endMs, this.#untilMs)) return
    }
  }

  #noteFetches(count: number): void {
    const sample = this.#sample
    sample.fetchCount += count
    if (++sample.callCount < sampleCount * 4) return
    if (sample.fetchCount < coldShareMin * sample.callCount) this.#untilMs = -Infinity
    this.#sample = { callCount: 0, fetchCount: 0 }
  }

  /** @returns how many reads it has started. */
  #rehearse(log: PageLog, proposal: CommittedEntry, nowMs: number): number {
    const { code, activation } = this.#machine
    const isSql = proposal.payload[0] === statementsFormat
    if (!isSql && code.newest.rehearses !== 'all') return 0
    if (proposal.payload.length > payloadBytesMax) return 0
    // A command may change the bytes of its input.
    const payload = Buffer.from(proposal.payload)
    if (isSql) return log.rehearser.run(nowMs, (connection) => rehearseSql(connection, payload))
    const entry = decodeAny(payload, activation)
    if (entry.kind !== 'command' || fenceRefusal(entry, proposal) !== null) return 0
    const seeded = { ...proposal, payload: withWholeSeed(payload.subarray(0, headerBytes)) }
    return log.rehearser.run(nowMs, (connection) => {
      if (!hasUsedKey(connection, entry)) this.#command(connection, entry, seeded, nowMs)
    })
  }

  #command(
    connection: WritingConnection,
    { name, input }: CommandEntry,
    seeded: CommittedEntry,
    nowMs: number,
  ): void {
    const { metadata, code } = this.#machine
    const { commands } = code.newest
    const handler = commands.get(name)
    const effects = new Effects(metadata, null, { nowMs, commands })
    const context = new EntryContext(seeded, nowMs, effects)
    connection.call((database) => synchronous(handler?.(database, input, context)), newScope())
  }
}

const newScope = (): CallerScope => ({ observer: new NoteTaker(0), timeoutMs: limitMs })

function rehearseSql(connection: WritingConnection, payload: Uint8Array): void {
  const list = decodeStatements(payload) as StepList
  if (fitsSavepoint(list)) runStatements(connection, list, newScope())
}

/** False if the key's page is cold, so that the command's page is fetched too. */
function hasUsedKey(connection: WritingConnection, { key }: CommandEntry): boolean {
  try {
    return key !== null && findKey({ connection }, key) !== undefined
  } catch {
    return false
  }
}
