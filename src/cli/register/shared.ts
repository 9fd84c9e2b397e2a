/** What the application's thread and the node's thread of `clustor/register` share. */
import { writeSync } from 'node:fs'

import { printable } from '../../base/control-characters.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { ApplicationConfig } from '../config-file.js'

export const phases = { starting: 0, mounted: 1, ended: 2, unloadable: 3 } as const

export interface ThreadData extends ApplicationConfig {
  /** One of `phases`, in shared memory, because the application's thread waits for it without its event loop. */
  readonly phase: Int32Array
  /** The URL of thread.ts. */
  readonly script: string
}

/** From the application's thread. `listening`: it has finished its start. */
export type ThreadMessage = 'listening' | 'stop'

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

/** The longest wait for the lock of one mount: each of the other nodes may hold it first. */
export const startLockWaitMs = ({
  openTimeoutMs,
  startLockMs,
}: ApplicationConfig['mounts'][number]): number => openTimeoutMs + 8 * startLockMs
