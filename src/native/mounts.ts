/** Mounted connections (native/binding/mount_functions.cc). */
import type { NativeStatementName } from './mount-drivers.js'
import type { Handle, NativePageStore } from './pages.js'
import type { NativeLibrary } from './sqlite.js'

export type NativeMount = Handle<'mount'>
export type NativeMountRequest = Handle<'mount-request'>

/** By their numbers in native/sqlite/mount/mount.h. */
export const mountSteps = [
  'read',
  'lock',
  'lock-if-free',
  'lock-for-statement',
  'commit',
  'release',
  'report',
  'local-write',
  'unserved-driver',
] as const
export const mountReplyFlags = {
  hasLock: 1,
  isConfirmed: 2,
  hasEngineWrite: 4,
  keepsLock: 8,
  keepsLockForTransactions: 16,
  followsFence: 32,
} as const

/** The result codes of SQLite with which a call on a mount can fail, besides those that its driver reports itself. */
export const mountResultCodes = {
  SQLITE_ERROR: 1,
  SQLITE_BUSY: 5,
  SQLITE_NOMEM: 7,
  SQLITE_READONLY: 8,
  SQLITE_IOERR: 10,
  SQLITE_FULL: 13,
  SQLITE_CANTOPEN: 14,
  SQLITE_PROTOCOL: 15,
  SQLITE_CONSTRAINT: 19,
  SQLITE_MISUSE: 21,
  SQLITE_AUTH: 23,
  SQLITE_NOTADB: 26,
  SQLITE_IOERR_READ: 266,
  SQLITE_IOERR_WRITE: 778,
  SQLITE_CONSTRAINT_FOREIGNKEY: 787,
  SQLITE_IOERR_FSYNC: 1034,
} as const

export interface MountFailure {
  readonly code: number
  readonly message: string
}

export type MountRequestArguments = [
  request: NativeMountRequest,
  step: number,
  thread: number,
  leftMs: number,
  changesSchema: boolean,
  message: string,
]

export interface NativeMounts {
  /** @param path as SQLite resolves it. @param serve is called on this thread. @returns null if the path is mounted already. */
  open(
    path: string,
    staleMs: number,
    timeoutMs: number,
    serve: (...request: MountRequestArguments) => void,
    otherDrivers: boolean,
  ): NativeMount | null
  close(mount: NativeMount): void
  /** @param store null for a commit that is not confirmed. @returns whether the connection was still waiting. */
  reply(
    mount: NativeMount,
    request: NativeMountRequest,
    flags: number,
    store: NativePageStore | null,
  ): boolean
  fail(mount: NativeMount, request: NativeMountRequest, code: number, message: string): void
  /** Whether a connection of that thread is in a write transaction. */
  isWriter(mount: NativeMount, thread: number): boolean
  /** These four are those of native/sqlite/mount/mount.h. */
  recallLock(mount: NativeMount, thread: number): boolean
  beginConfirmation(mount: NativeMount): void
  confirm(mount: NativeMount, store: NativePageStore): void
  endStaleReads(mount: NativeMount): void
  /** See Draft::Adopt. */
  adopt(request: NativeMountRequest, store: NativePageStore): boolean
  /** Whether `adopt` would succeed. */
  mayAdopt(request: NativeMountRequest, store: NativePageStore): boolean

  /** Lets the connections of a driver find the mounts. */
  attach(library: NativeLibrary): void
  /** Whether a mount has `otherDrivers`. If none has, each hears the name. */
  admitDriver(name: string): boolean
  /** See native/sqlite/mount/driver_call.h, and TimedCall in statement_log.h. Keep the name alive until the call is left. */
  enterCall(connection: number, name?: NativeStatementName, isContinued?: true): void
  /** @returns a failure, or else the number of the mounted connection that has compiled SQL or taken a lock, or else the given one. */
  leaveCall(): MountFailure | number
  /** The same after the driver has thrown. */
  leaveFailedCall(): MountFailure | number
  /** The authorizer of mounted connections, with the arguments of one in `node:sqlite`. */
  authorize(...action: unknown[]): number

  /** See native/os/stop_signals.h. */
  deferStopSignal(signal: number): void
  hasStopSignal(): boolean
  raiseStopSignal(): void
  /** Ends all threads at once, without their exit listeners. */
  endProcess(exitCode: number): never
}
