/** An event as the leader hands it over: sealed, so that no replica needs a key to apply it. */
export interface SealedEvent {
  /** The stream's name behind the tenant's key. */
  readonly stream: string
  /** The second line of the record. */
  readonly stored: string
  readonly content: string
  /** Hash of `source` and `id`, by which a repeated append is known; absent when the server made the id itself. */
  readonly id?: string | undefined
  /** The event's type behind the tenant's key, so that replicas can index it without decrypting it. It is not part of the record. */
  readonly typeTag?: string | undefined
}

/** What a stream must be like before anything is written: at this version, or there at all. */
export type Expected = number | 'exists'

/** A consumer's progress, moved only from the value that it had. */
export interface CursorMove {
  readonly name: string
  readonly from: number
  readonly to: number
}

/** What was founded: the name that checkpoints are signed under, and the key, wrapped. */
export interface Founding {
  /** `craton/CLUSTER/NUMBER`: no other log has it, also not one that is founded under the same name later. */
  readonly origin: string
  readonly signingKey: string
  /** Absent in a log that an earlier release founded, whose cluster keeps the legacy rules; see `auth.rules`. */
  readonly accessRules?: 'strict'
}

/** The one entry of the log. All of it takes effect, or nothing. */
export interface Command {
  readonly time: string
  readonly tenant: number
  readonly events: readonly SealedEvent[]
  readonly expect?: Readonly<Record<string, Expected>>
  readonly cursor?: CursorMove
  /** Keys of streams that had none, wrapped by the tenant's key. */
  readonly keys?: Readonly<Record<string, string>>
  readonly founding?: Founding
  readonly newTenant?: { readonly id: number; readonly name: string; readonly key: string }
  /** The log goes on from a backup of so many records, under another origin. `digest` covers that backup's records and erased streams. */
  readonly recovery?: { readonly origin: string; readonly size: number; readonly digest?: string }
  /** The same keys, wrapped by the current master key. Tenants are keyed by id. */
  readonly rewrap?: {
    readonly signingKey: string
    readonly tenants: Readonly<Record<string, string>>
  }
  /** With `isMarked`, the stream came from a backup without its key, and the log lacks its erasure. */
  readonly erase?: { readonly stream: string; readonly isMarked?: true }
  /** Destroys the key of another tenant. `mark` is the key in the state that says so to backups. */
  readonly eraseTenant?: { readonly id: number; readonly mark: string }
  /** What was erased before is covered by so much that came later that the entries which brought its keys can go. */
  readonly forget?: true
  /** From this command on, the state keeps a journal of appends and cursor moves. */
  readonly journal?: true
  /** Covers the entries before it; means nothing. */
  readonly padding?: string
  /** The segment that is full: it ends with this entry, unless it has ended already. */
  readonly seal?: number
  /** Bounds that the leader's configuration sets; here, so that all replicas apply the same ones. */
  readonly limits?: { readonly streamsMax: number; readonly tenantsMax: number }
}

/** A piece of a command that is larger than an entry may be. The command takes effect with its last piece. */
export interface CommandPart {
  readonly part: {
    readonly id: string
    readonly order: number
    readonly count: number
    readonly text: string
  }
}

export type Refusal =
  | { kind: 'version-conflict'; stream: string; expected: Expected; actual: number }
  | { kind: 'cursor-conflict'; actual: number }
  | { kind: 'id-conflict'; position: number }
  | { kind: 'erased'; stream: string }
  | { kind: 'limit'; limit: 'max_streams_per_tenant' | 'max_tenants'; max: number }
  | { kind: 'no-tenant'; tenant: number }
  | { kind: 'tenant-erased'; tenant: number }
  | { kind: 'tenant-exists'; tenant: number }

export interface Stored {
  readonly kind: 'stored'
  /** The position of the last event; -1 when only a cursor moved and nothing was ever written. */
  readonly position: number
  /** Versions that the written streams have now. */
  readonly versions: readonly (readonly [stream: string, version: number])[]
  /** Every event was there before, by its source and id. */
  readonly duplicate: boolean
  /** For a duplicate: where each of its events is. */
  readonly positions?: readonly number[]
}

export type Outcome = Stored | Refusal

/** Characters of a command in one entry. Commands are ASCII but for names, so this stays below the 2 MiB that an entry may have. */
const partCharacters = 1024 * 1024

/** A command as the payloads of entries, one or several in their order. @param id of the command, for its parts. */
export function encodeCommand(command: Command, id: string): Buffer[] {
  const text = JSON.stringify(command)
  const count = Math.ceil(text.length / partCharacters)
  if (count === 1) return [Buffer.from(text)]
  return Array.from({ length: count }, (_, order) => {
    const piece = text.slice(order * partCharacters, (order + 1) * partCharacters)
    return Buffer.from(JSON.stringify({ part: { id, order, count, text: piece } }))
  })
}

export const decodeCommand = (payload: Uint8Array): Command | CommandPart =>
  JSON.parse(Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength).toString()) as
    Command | CommandPart
