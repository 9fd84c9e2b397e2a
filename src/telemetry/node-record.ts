/** What outlives a node's process: `incidents.json`, and `last-state.json`, which exists until the node closes.
 *  Both are only for people, so a file that cannot be read counts as absent. */
import { existsSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'

import { replaceFile } from '../os/replace-file.js'
import type { ResourceUse } from './resource-table.js'
import { IncidentLog, incidentOf, incidentsMax } from './incidents.js'
import type { Incident } from './incidents.js'
import type { Problem, ReportedReason } from './ranking.js'
import { reasonTable } from './reasons.js'
import { resourceTable } from './resource-table.js'
import { describeUse, levelOf } from './resources.js'

/** What a node last knew of itself. */
export interface LastState {
  readonly atMs: number
  readonly heap: ResourceUse
}

const incidentsIn = (dataDir: string): string => path.join(dataDir, 'incidents.json')
const stateIn = (dataDir: string): string => path.join(dataDir, 'last-state.json')

/** The state is written again after this time, or when the heap has grown by this share of its limit. */
const stateMs = 10_000
const heapStep = 0.03

export class NodeRecord {
  readonly #node: string
  readonly #dataDir: string
  readonly #isEncrypted: boolean
  #log = new IncidentLog()
  #isUnsaved = false
  #state: LastState | null = null
  /** Whether `last-state.json` is this run's to remove. */
  #ownsState = false
  #writing: Promise<unknown> = Promise.resolve()

  constructor(owner: { node: string; dataDir: string; isEncrypted: boolean }) {
    this.#node = owner.node
    this.#dataDir = owner.dataDir
    this.#isEncrypted = owner.isEncrypted
  }

  get incidents(): readonly Incident[] {
    return this.#log.incidents
  }

  /** Reads the earlier incidents, and adds one if the last run did not close. */
  async open(): Promise<void> {
    const [earlier, state] = await Promise.all([
      readIncidents(this.#dataDir),
      readLastState(this.#dataDir),
    ])
    this.#log = new IncidentLog(earlier)
    if (state === null) return
    const cause = uncleanExit(this.#node, state)
    this.#log.add({ ...incidentOf({ cause, consequences: [] }, state.atMs), endMs: Date.now() })
    this.#isUnsaved = true
  }

  /** Its file is overwritten in place and not synced: it is for a process that dies, not for a machine. */
  noteHeap(heap: ResourceUse): Promise<void> {
    const [last, atMs] = [this.#state, Date.now()]
    const isSimilar = last !== null && heap.used - last.heap.used < heapStep * (heap.limit ?? 0)
    if (isSimilar && Math.abs(atMs - last.atMs) < stateMs) return Promise.resolve()
    return this.#inTurn(async () => {
      // The end of the previous run must be on record before its state is replaced.
      await this.#save()
      this.#state = { atMs, heap }
      this.#ownsState = true
      await writeFile(stateIn(this.#dataDir), JSON.stringify(this.#state), { mode: 0o600 })
    })
  }

  noteProblems(problems: readonly Problem[]): Promise<void> {
    if (this.#log.observe(problems, Date.now())) {
      this.#isUnsaved = true
      // After a crash, open incidents end at the time of the last state.
      this.#state = null
    }
    return this.#isUnsaved ? this.#inTurn(() => this.#save()) : Promise.resolve()
  }

  /** A run that has written nothing leaves the files as they are: they may be those of another process. */
  async close(): Promise<void> {
    await this.#writing
    if (!this.#ownsState) return
    if (this.#log.end(Date.now())) this.#isUnsaved = true
    await this.#inTurn(() => this.#save())
    await rm(stateIn(this.#dataDir), { force: true }).catch(() => undefined)
  }

  /** A full or failing disk has reasons of its own, and the next look tries again. */
  #inTurn(write: () => Promise<void>): Promise<void> {
    // A directory that no node has used yet must stay empty.
    const isUsed = (): boolean => existsSync(path.join(this.#dataDir, 'node.json'))
    const written = this.#writing.then(() => (isUsed() ? write() : undefined))
    const settled = written.catch(() => undefined)
    this.#writing = settled
    return settled
  }

  async #save(): Promise<void> {
    if (!this.#isUnsaved) return
    this.#isUnsaved = false
    const stored = this.#isEncrypted ? this.incidents.map(withoutData) : this.incidents
    await replaceFile(incidentsIn(this.#dataDir), `${JSON.stringify(stored)}\n`).catch(() => {
      this.#isUnsaved = true
    })
  }
}

/** These quote errors of a state machine, which may quote its data. So may the reasons of a program. */
const quoting = ['apply-failed', 'snapshot-failed', 'writes-failing', 'progress-overdue']

/** The file is not encrypted. */
function withoutData(incident: Incident): Incident {
  const { code, subject, nodes } = incident
  const isOwn = Object.hasOwn(reasonTable, code) || code === 'node-crashed'
  if (isOwn && !quoting.includes(code)) return { ...incident, effects: [] }
  const sentence = `${nodes.join()} reported ${code} for ${subject}; an encrypted node does not store the details.`
  return { ...incident, sentence, effects: [], evidence: {}, help: isOwn ? incident.help : '' }
}

/** The incidents of a node that is not running. Those that were open end when it was last known to run. */
export async function readIncidents(dataDir: string): Promise<readonly Incident[]> {
  const [found, state] = await Promise.all([readJson(incidentsIn(dataDir)), readLastState(dataDir)])
  const log = new IncidentLog(
    Array.isArray(found) ? found.filter(isIncident).slice(-incidentsMax) : [],
  )
  log.end(state?.atMs ?? 0)
  return log.incidents
}

export async function readLastState(dataDir: string): Promise<LastState | null> {
  const found = (await readJson(stateIn(dataDir))) as Partial<LastState> | null
  return isTime(found?.atMs) && found?.heap?.resource === 'heap' ? (found as LastState) : null
}

/** @param state null if the node has left none. */
export function uncleanExit(node: string, state: LastState | null): ReportedReason {
  const known =
    state === null
      ? ''
      : `; at ${new Date(state.atMs).toISOString()} its heap was at ${describeUse(state.heap)}`
  const help =
    state !== null && levelOf(state.heap) !== 'ok'
      ? `It has probably run out of memory. ${resourceTable.heap.help}`
      : "Its standard error and the system's log show whether it crashed, ran out of memory or was killed."
  return {
    ...{ code: 'node-crashed', rank: 'fault', subject: node, toldBy: node, help },
    sentence: `${node} did not shut down cleanly${known}.`,
    evidence: { ...state },
  }
}

const readJson = (file: string): Promise<unknown> =>
  readFile(file, 'utf8')
    .then((text) => JSON.parse(text) as unknown)
    .catch(() => null)

const isTime = (value: unknown): boolean =>
  typeof value === 'number' && !Number.isNaN(new Date(value).getTime())

function isIncident(value: unknown): value is Incident {
  const found = (value ?? {}) as Partial<Incident>
  return (
    [found.code, found.subject, found.sentence, found.help].every((is) => typeof is === 'string') &&
    [found.nodes, found.effects].every(Array.isArray) &&
    isTime(found.startMs) &&
    (found.endMs === null || isTime(found.endMs))
  )
}
