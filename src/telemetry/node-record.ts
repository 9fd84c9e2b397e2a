/** What outlives a node's process: `incidents.json`, with its own incidents and copies of its peers', and `last-state.json`. */
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'

import { replaceFile } from '../os/replace-file.js'
import type { Reason } from './explanations.js'
import type { CrashLoopFacts } from './facts.js'
import {
  IncidentLog,
  incidentOf,
  incidentsMax,
  isIncident,
  identityOf,
  isUpgradeToPageLogs,
} from './incidents.js'
import type { Incident } from './incidents.js'
import {
  crashLoopOf,
  readJson,
  readLastState,
  restartsAfter,
  stateIn,
  uncleanExit,
} from './last-state.js'
import type { LastState } from './last-state.js'
import type { Problem } from './ranking.js'
import { reasonTable } from './reasons.js'
import type { ResourceUse } from './resource-table.js'

const incidentsIn = (dataDir: string): string => path.join(dataDir, 'incidents.json')

/** The state is written again after this time, or when heap or memory have grown by this share of their limit. */
const stateMs = 10_000
const growthStep = 0.03
const stateFileBytes = 2_048

export class NodeRecord {
  /** Rises whenever the node's own incidents change. */
  revision = 0
  /** Whether no earlier run has left a record. */
  isFirstRun = true
  readonly #node: string
  readonly #dataDir: string
  readonly #isEncrypted: boolean
  readonly #startMs = performance.now()
  #log = new IncidentLog()
  #copies: readonly Incident[] = []
  #isUnsaved = false
  #hasFailedToWrite = false
  #crash: LastState | null = null
  #restartsAtMs: readonly number[] = []
  #state: LastState | null = null
  /** The time in the `last-state.json` that this run has written; null if the file is not its to remove. */
  #stateAtMs: number | null = null
  #writing: Promise<unknown> = Promise.resolve()

  constructor(owner: { node: string; dataDir: string; isEncrypted: boolean }) {
    this.#node = owner.node
    this.#dataDir = owner.dataDir
    this.#isEncrypted = owner.isEncrypted
  }

  /** Its own, and the copies. */
  get incidents(): readonly Incident[] {
    return [...this.#copies, ...this.#log.incidents]
  }

  /** Its own incidents, as they may be stored here and on its peers. */
  get #storable(): readonly Incident[] {
    return this.#isEncrypted ? this.#log.incidents.map(withoutData) : this.#log.incidents
  }

  /** What its peers get, the most important last. The trace of 0.5.0 is relayed, so that it outlives the nodes that recorded it. */
  get announced(): readonly Incident[] {
    const storable = this.#storable
    const copy = this.#copies.find(isUpgradeToPageLogs)
    const relayed = copy && { ...copy, endMs: copy.endMs ?? copy.startMs }
    return withLast(storable, storable.findLast(isUpgradeToPageLogs) ?? relayed)
  }

  get crashLoop(): CrashLoopFacts | null {
    return (
      this.#crash && crashLoopOf(this.#crash, this.#restartsAtMs, performance.now() - this.#startMs)
    )
  }

  /** Reads the earlier incidents, and adds one for the restart. */
  async open(): Promise<void> {
    const [earlier, state] = await Promise.all([
      readIncidents(this.#dataDir),
      readLastState(this.#dataDir),
    ])
    const isOwn = ({ nodes }: Incident): boolean => nodes.includes(this.#node)
    this.#log = new IncidentLog(earlier.filter(isOwn))
    this.#copies = earlier.filter((each) => !isOwn(each))
    this.#crash = state
    this.#isUnsaved = true
    this.isFirstRun = state === null && !existsSync(incidentsIn(this.#dataDir))
    if (state !== null) {
      this.#restartsAtMs = restartsAfter(state, Date.now())
      this.noteEvent(uncleanExit(this.#node, state), state.atMs)
    } else if (!this.isFirstRun) {
      const sentence = `${this.#node} was restarted after a clean shutdown.`
      const help = 'If nobody intended that, check its supervisor and its liveness probe.'
      this.noteEvent({ code: 'node-restarted', subject: this.#node, sentence, help }, Date.now())
    }
  }

  /** Its file is overwritten in place and not synced: it is for a process that dies, not for a machine. */
  noteMemory(uses: Pick<LastState, 'heap' | 'memory'>): Promise<void> {
    const [last, atMs] = [this.#state, Date.now()]
    const isSimilar =
      last !== null && !hasGrown(last.heap, uses.heap) && !hasGrown(last.memory, uses.memory)
    if (isSimilar && Math.abs(atMs - last.atMs) < stateMs) return Promise.resolve()
    return this.#inTurn(async () => {
      // The end of the previous run must be on record before its state is replaced.
      if (this.#stateAtMs === null) await this.#save()
      await this.#writeState({ atMs, ...uses, restartsAtMs: this.#restartsAtMs })
    })
  }

  noteProblems(problems: readonly Problem[]): Promise<void> {
    if (this.#log.observe(problems, Date.now())) {
      this.#changed()
      // After a crash, open incidents end at the time of the last state.
      this.#state = null
    }
    return this.save()
  }

  /** Something has just ended. */
  noteEvent(reason: Reason, startMs: number): void {
    const problem = { cause: { ...reason, toldBy: this.#node }, consequences: [] }
    this.#log.add({ ...incidentOf(problem, startMs), endMs: Date.now() })
    this.#changed()
  }

  /** Keeps a peer's incidents, also those that the peer itself has lost since. */
  noteCopies(incidents: readonly Incident[]): void {
    const copies = new Map([...this.#copies, ...incidents].map((each) => [identityOf(each), each]))
    const endOf = ({ endMs }: Incident): number => endMs ?? Number.MAX_SAFE_INTEGER
    const sorted = [...copies.values()].sort((a, b) => endOf(a) - endOf(b))
    this.#setCopies(withLast(sorted, sorted.findLast(isUpgradeToPageLogs)).slice(-incidentsMax))
  }

  /** Nothing more is known of a peer, so its open incidents end. */
  endCopies(node: string): void {
    const log = new IncidentLog(this.#copies)
    if (log.end(Date.now(), ({ nodes }) => nodes.includes(node))) this.#setCopies(log.incidents)
  }

  save(): Promise<void> {
    return this.#isUnsaved ? this.#inTurn(() => this.#save()) : Promise.resolve()
  }

  /** The node begins to shut down. If its disk takes no writes, the next run will take that for a crash, so its peers must know. */
  noteStopping(): void {
    const stateAtMs = this.#stateAtMs
    if (stateAtMs === null || !this.#hasFailedToWrite) return
    const reason = {
      code: 'node-stopped',
      subject: this.#node,
      sentence: `${this.#node} was shut down while its data directory was not writable.`,
      help: "Check that machine's disk and its mount options.",
      evidence: { stateAtMs },
    }
    this.noteEvent(reason, Date.now())
  }

  /** A run that has written nothing leaves the files as they are: they may be those of another process. */
  async close(): Promise<void> {
    await this.#writing
    if (this.#stateAtMs === null) return
    if (this.#log.end(Date.now())) this.#changed()
    await this.save()
    await rm(stateIn(this.#dataDir), { force: true }).catch(() => undefined)
  }

  #changed(): void {
    this.revision += 1
    this.#isUnsaved = true
  }

  #setCopies(copies: readonly Incident[]): void {
    if (JSON.stringify(copies) !== JSON.stringify(this.#copies)) this.#isUnsaved = true
    this.#copies = copies
  }

  async #writeState(state: LastState): Promise<void> {
    this.#state = state
    this.#stateAtMs ??= state.atMs
    const file = stateIn(this.#dataDir)
    // Truncating would leave an empty file if the process is killed now, so the text is padded instead.
    const flag = existsSync(file) ? 'r+' : 'w'
    await writeFile(file, JSON.stringify(state).padEnd(stateFileBytes), { mode: 0o600, flag })
    this.#stateAtMs = state.atMs
    this.#hasFailedToWrite = false
  }

  /** A full or failing disk has reasons of its own, and the next look tries again. */
  #inTurn(write: () => Promise<void>): Promise<void> {
    // A directory that no node has used yet must stay empty.
    const isUsed = (): boolean => existsSync(path.join(this.#dataDir, 'node.json'))
    const written = this.#writing.then(() => (isUsed() ? write() : undefined))
    const settled = written.catch(() => {
      this.#hasFailedToWrite = true
    })
    this.#writing = settled
    return settled
  }

  async #save(): Promise<void> {
    if (!this.#isUnsaved) return
    this.#isUnsaved = false
    const stored = [...this.#copies, ...this.#storable]
    await replaceFile(incidentsIn(this.#dataDir), `${JSON.stringify(stored)}\n`).catch(() => {
      this.#isUnsaved = true
      this.#hasFailedToWrite = true
    })
  }
}

const withLast = (
  incidents: readonly Incident[],
  last: Incident | undefined,
): readonly Incident[] =>
  last === undefined ? incidents : [...incidents.filter((each) => each !== last), last]

/** These quote errors of a state machine, which may quote its data. So may the reasons of a program. */
const quoting = [
  'apply-failed',
  'snapshot-failed',
  'writes-failing',
  'progress-overdue',
  'timer-failed',
]

/** A reason for a file that is given to others. */
export function withoutQuotedErrors(reason: Reason): Reason {
  const { code, subject } = reason
  if (!quoting.includes(code)) return reason
  const sentence = `${code} is reported for ${subject}; clustor why shows its error, which may quote data.`
  return { ...reason, sentence, evidence: {} }
}

const lifecycleCodes = ['node-crashed', 'node-restarted', 'node-stopped']

/** The file is not encrypted. */
function withoutData(incident: Incident): Incident {
  const { code, subject, nodes } = incident
  const isOwn = Object.hasOwn(reasonTable, code) || lifecycleCodes.includes(code)
  if (isOwn && !quoting.includes(code)) return { ...incident, effects: [] }
  const sentence = `${nodes.join()} reported ${code} for ${subject}; an encrypted node does not store the details.`
  return { ...incident, sentence, effects: [], evidence: {}, help: isOwn ? incident.help : '' }
}

/** The incidents of a node that is not running. Those that were open end when it was last known to run. */
export async function readIncidents(dataDir: string): Promise<readonly Incident[]> {
  const [found, state] = await Promise.all([readJson(incidentsIn(dataDir)), readLastState(dataDir)])
  const log = new IncidentLog(
    Array.isArray(found) ? found.filter(isIncident).slice(-2 * incidentsMax) : [],
  )
  log.end(state?.atMs ?? 0)
  return log.incidents
}

const hasGrown = (before: ResourceUse | undefined, now: ResourceUse | undefined): boolean =>
  now !== undefined && now.used - (before?.used ?? 0) >= growthStep * (now.limit ?? 0)
