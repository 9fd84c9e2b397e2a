import { Encoding } from '../../sql/encodings.js'
import { frame, text, unsupported } from '../../sql/frames.js'
import { sessionSettings } from '../../sql/reading.js'

/** The settings at one moment, for a rollback. */
export interface SavedSettings {
  readonly session: ReadonlyMap<string, string>
  readonly local: ReadonlyMap<string, string>
}

const settable = new RegExp(sessionSettings)
const unitsMs: Readonly<Record<string, number>> = {
  s: 1000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}

/** The settings whose changes a client is told about, with their defaults. */
const reported = {
  application_name: '',
  client_encoding: 'UTF8',
  DateStyle: 'ISO, MDY',
  IntervalStyle: 'postgres',
  TimeZone: 'UTC',
}

/** @throws sql_unsupported for a setting that a session cannot change. */
export function refuseUnsettable(name: string): void {
  if (!settable.test(name))
    throw unsupported(`parameter "${name}" is unknown, or cannot be set in craton`)
}

/** What one session has set, by lower-case name, with values as PostgreSQL prints them. */
export class Settings {
  #startup: ReadonlyMap<string, string> = new Map()
  #now: SavedSettings = { session: new Map(), local: new Map() }
  readonly #told = new Map<string, string>()
  #encoding = new Encoding('UTF8')

  get(name: string): string | undefined {
    return this.#now.local.get(name) ?? this.#now.session.get(name)
  }

  /** Those that the database applies. */
  get forDatabase(): Map<string, string> {
    const all = new Map([...this.#now.session, ...this.#now.local])
    all.delete('client_encoding')
    return all
  }

  get encoding(): Encoding {
    const name = this.get('client_encoding') ?? 'UTF8'
    if (name !== this.#encoding.name) this.#encoding = new Encoding(name)
    return this.#encoding
  }

  /** A timeout; Infinity when there is none. */
  milliseconds(name: string): number {
    const [, count = '0', unit = ''] = /^(\d+)(\w*)$/.exec(this.get(name) ?? '') ?? []
    return Number(count) * (unitsMs[unit] ?? 1) || Infinity
  }

  /** What the client asked for when it connected; RESET returns to it. */
  startupValue(name: string): string | undefined {
    return this.#startup.get(name)
  }

  /** @throws sql_unsupported for what would not be honoured. */
  set(name: string, given: string, isLocal: boolean): void {
    refuseUnsettable(name)
    if (name === 'standard_conforming_strings' && given !== 'on')
      throw unsupported('standard_conforming_strings cannot be turned off')
    if (name === 'transaction_timeout' && given !== '0')
      throw unsupported(
        'transaction_timeout can only be 0; use statement_timeout and idle_in_transaction_session_timeout',
      )
    const value = name === 'client_encoding' ? new Encoding(given).name : given
    const [session, local] = [new Map(this.#now.session), new Map(this.#now.local)]
    local.delete(name)
    ;(isLocal ? local : session).set(name, value)
    this.#now = { session, local }
  }

  keepAsStartup(): void {
    this.#startup = this.#now.session
  }

  resetAll(): void {
    this.#now = { session: this.#startup, local: new Map() }
  }

  save(): SavedSettings {
    return this.#now
  }

  restore(saved: SavedSettings): void {
    this.#now = saved
  }

  /** ParameterStatus messages for what has changed since the last call. */
  changes(): Buffer[] {
    return Object.entries(reported).flatMap(([name, fallback]) => {
      const value = this.get(name.toLowerCase()) ?? fallback
      if (this.#told.get(name) === value) return []
      this.#told.set(name, value)
      return frame('S', text(name), text(value))
    })
  }
}
