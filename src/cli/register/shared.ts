/** What the application's thread and the node's thread of `clustor/register` share. */
import { writeSync } from 'node:fs'

import { printable } from '../../base/control-characters.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { ApplicationConfig } from '../config-file.js'
import type { NodeRole } from './process-role.js'

export const phases = { starting: 0, mounted: 1, ended: 2, unloadable: 3, standingBy: 4 } as const

export interface StartConfig extends ApplicationConfig {
  readonly role: NodeRole
}

export interface ThreadData extends StartConfig {
  /** One of `phases`, in shared memory, because the application's thread waits for it without its event loop. */
  readonly phase: Int32Array
  /** A flag that the node's thread sets each second, so that a waiting standby notices if that thread has died. */
  readonly pulse: Int32Array
  /** With `standby`, the application's thread raises it while its event loop turns. */
  readonly turn: Int32Array
  /** The URL of thread.ts. */
  readonly script: string
}

/** From the application's thread. `listening`: it has finished its start. The other two say how it has ended. */
export type ThreadMessage = 'listening' | 'stopped' | 'crashed'

/** A worker's `process.stderr` would wait for the main thread, which may be blocked. */
export function note(text: string): void {
  try {
    writeSync(2, `clustor: ${printable(text)}\n`)
  } catch {
    // Standard error is closed or full.
  }
}

export function noteError(error: unknown): void {
  note(error instanceof ClustorError ? `${error.message} (${error.code})` : messageOf(error))
}

/** The same for an error that has ended the node. Where two processes want its directory, it says how to tell them apart. */
export function noteNodeError(error: unknown, { main, role }: StartConfig): void {
  noteError(error)
  if (!(error instanceof ClustorError) || error.code !== 'ERR_LOCKED') return
  if (role === 'migrator') note("stop this node's application while its migrator runs")
  else if (main === null)
    note(
      'every Node.js process with clustor/register tries to run the node. If one of the two is not the application, set main at the top of clustor.toml, such as main = "server.js"',
    )
}

/** The longest wait for the lock of one mount: each of the other nodes may hold it first. */
export const startLockWaitMs = ({
  openTimeoutMs,
  startLockMs,
}: ApplicationConfig['mounts'][number]): number => openTimeoutMs + 8 * startLockMs

/** The longest wait for the release of the fences, when a process with `standby` ends. */
export const releaseMsOf = ({ node }: ApplicationConfig): number =>
  Math.max(1_000, node.options.shutdownTimeoutMs / 2)
