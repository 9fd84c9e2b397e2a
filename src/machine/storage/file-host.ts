/** What a node provides for the database files of its machines: docs/reference/database-files.md. */
import type { MachineContext } from '../../apply/state-machine.js'
import { ProgramPath } from '../../os/pinned-paths.js'
import type { ClustorError } from '../../base/errors.js'
import type { NativePageHost, SealedFormat } from '../../native/pages.js'

/** `wal` is a plain SQLite file with a write-ahead log. The others are files of the page store. */
export type FileFormat = 'wal' | SealedFormat

/** Whose file it is: of `defineDatabase`, or of `defineMachine`. */
export type FileKind = 'database' | 'machine'

export interface FileHost {
  readonly pages: NativePageHost
  /** How long a file that is being closed may take for its last checkpoint. */
  readonly closeMs: number
  /** Runs a piece of work on the disk. Only a few run at a time for all databases of the node. */
  inTurn<Value>(work: () => Promise<Value>): Promise<Value>
  /** Whether files get an id, by which a copy of another one is recognized. */
  marksFiles(): boolean
  /** The format that a file should have. @param current null for a file that is written anew. */
  wantedFormat(current: FileFormat | null, kind: FileKind): FileFormat
}

/** Where a store keeps its file. Without a host, that is always a plain one. */
export interface FilePlace {
  readonly directory: string
  readonly host?: FileHost | undefined
  readonly kind?: FileKind
}

/** By the context that a node passes to a machine's factory. Programs see only the context's own fields. */
const places = new WeakMap<MachineContext, FilePlace>()

/** The context of a machine. Its `directory` is the one that a program may store; the engine's files use the given path. */
export function machineContext(partition: string, place: FilePlace): MachineContext {
  let path = new ProgramPath(place.directory)
  const context = {
    partition,
    get directory(): string {
      path.warnAfterChdir()
      return path.current
    },
    // A factory may pass the context on with another directory.
    set directory(directory: string) {
      path = new ProgramPath(directory)
      places.set(context, { ...place, directory })
    },
  }
  places.set(context, place)
  return context
}

/** A program may have made the context itself. */
export const placeOf = (context: MachineContext): FilePlace =>
  places.get(context) ?? { directory: context.directory }

/** The file of a store, as its node looks after it. */
export interface FileCare {
  readonly format: FileFormat
  /** Of the database, with the pages that the file does not have yet. */
  readonly bytes: number
  /** On its volume. */
  readonly freeBytes: number
  /** The length of its temporary files, which have no names. */
  readonly temporaryBytes: number
  /** It stays `wal` for a driver that cannot use the page store, and never is while the log carries pages. */
  readonly wantedFormat: FileFormat
  /** Whether the file has to be of the format `wal`, and so needs a log that carries statements. */
  readonly needsStatements: boolean
  /** Whether its SQL can call functions of JavaScript or of an extension. */
  readonly hasUserFunctions: boolean
  /** Why the driver cannot use the page store; null if it can, or was not asked to. */
  readonly driverProblem: string | null
  /** The oldest key epoch that the file needs; 0 unless it is encrypted. */
  readonly keyEpoch: number
  /** For how long another program's reader has kept checkpoints from ending. */
  readonly blockedMs: number
  /** The error of a checkpoint or of a conversion, after which the file must be opened again. */
  readonly failure: ClustorError | null
  /** Makes each commit reach the file before it returns, as far as the disk allows. */
  writesThrough: boolean
  /** Looks for damage in the whole file. @throws if it finds any. */
  verify(signal: AbortSignal): Promise<void>
  /** Checks the seals of a file that has just been opened: only their sum shows a write that the disk has lost. Damage is left to
   *  `DiskStore.inspect`. @throws if the file cannot be read. */
  verifySeals(signal: AbortSignal): Promise<void>
  /** Replaces the file with one of another format. No entry may be applied meanwhile. A failure leaves the old file. */
  convert(format: FileFormat, signal: AbortSignal): Promise<void>
  /** Checks the next pages on the disk. */
  scrub(byteCount: number): Promise<void>
  /** Rewrites the pages that have another key epoch than the active one, while commits go on. */
  reencrypt(): Promise<void>
}
