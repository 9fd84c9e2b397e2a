/** `meta/backups.json`: when the log was last backed up, as `craton-backup` reports it. */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import type { Reason } from 'clustor/admin'
import { CratonError } from '../../core/errors.js'
import { parseHead } from '../../core/record.js'
import { writeDurably } from '../../store/durable.js'
import type { EventLog } from '../../store/event-log.js'
import type { Config } from '../config/config.js'

export interface BackupReport {
  readonly kind: 'snapshot' | 'stream'
  /** The last one in the backup. */
  readonly position: number
  /** A continuous backup reports again within this time. */
  readonly interval_ms?: number
}

interface Received extends BackupReport {
  readonly time_ms: number
}

/** A stream has stopped when it has missed two reports, and this much time for an upload. */
const uploadMs = 10_000

/** @throws invalid_request. */
export function readBackupReport({
  kind,
  position,
  interval_ms: intervalMs,
}: Readonly<Record<string, unknown>>): BackupReport {
  const isKind = kind === 'snapshot' || kind === 'stream'
  if (!isKind || !Number.isSafeInteger(position) || !Number.isSafeInteger(intervalMs ?? 0)) {
    const message =
      'a report needs kind (snapshot or stream) and an integer position; interval_ms is an optional integer'
    throw new CratonError('invalid_request', message)
  }
  return {
    kind,
    position: Number(position),
    ...(typeof intervalMs === 'number' && { interval_ms: intervalMs }),
  }
}

/** The last report of each kind. */
export class BackupReports {
  readonly #file: string
  readonly #ageMsMax: number
  readonly #log: EventLog
  #latest: readonly Received[] = []

  constructor({ storage }: Config, log: EventLog) {
    this.#file = path.join(storage.data_dir, 'meta', 'backups.json')
    this.#ageMsMax = storage.max_backup_age
    this.#log = log
    try {
      this.#latest = [...(JSON.parse(readFileSync(this.#file, 'utf8')) as Received[])]
    } catch {
      // Without a readable file no backup is known, which `reasons` says in time.
    }
  }

  /** The oldest first. */
  get latest(): readonly Received[] {
    return this.#latest
  }

  add(report: BackupReport): void {
    const others = this.#latest.filter(({ kind }) => kind !== report.kind)
    this.#latest = [...others, { ...report, time_ms: Date.now() }]
    writeDurably(this.#file, `${JSON.stringify(this.#latest)}\n`)
  }

  reasons(nowMs: number): Reason[] {
    const describe = ({ time_ms: timeMs, position }: Received): string =>
      `${formatAge(nowMs - timeMs)} ago, up to position ${position}`
    const stopped = this.#latest.find(
      ({ time_ms: timeMs, interval_ms: intervalMs = Infinity }) =>
        nowMs - timeMs > 2 * intervalMs + uploadMs,
    )
    if (stopped !== undefined) {
      const sentence = `The continuous backup has stopped: it was last complete ${describe(stopped)}.`
      const help =
        'Check the output of `craton-backup stream`, and start it again. To retire it, run it a last time with --once.'
      return [{ code: 'backup-stopped', subject: 'backup', sentence, help, canWait: true }]
    }
    const last = this.#latest.at(-1)
    const ageMs = nowMs - (last?.time_ms ?? this.#firstEventMs() ?? nowMs)
    if (this.#ageMsMax === 0 || ageMs <= this.#ageMsMax) return []
    const sentence =
      last === undefined
        ? `No backup is known, and the oldest event is ${formatAge(ageMs)} old.`
        : `The last backup was made ${describe(last)}.`
    const help =
      'Run `craton-backup stream` or `craton-backup snapshot`, or change storage.max_backup_age.'
    return [{ code: 'backup-overdue', subject: 'backup', sentence, help, canWait: true }]
  }

  #firstEventMs(): number | undefined {
    try {
      const [first] = this.#log.read(0, 1)
      return first && Date.parse(parseHead(first.head).time)
    } catch {
      // `why` must answer while the log is damaged or being replaced.
      return undefined
    }
  }
}

function formatAge(ms: number): string {
  const units = [
    ['days', 86_400_000],
    ['hours', 3_600_000],
    ['minutes', 60_000],
  ] as const
  const [name, unitMs] = units.find(([, each]) => ms >= 2 * each) ?? ['seconds', 1000]
  return `${Math.floor(ms / unitMs)} ${name}`
}
