/** `last-error.json`: why a node has exited, for `clustor why` on its machine. Nothing depends on it, so every failure is ignored. */
import { existsSync, writeFileSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError, messageOf } from '../base/errors.js'
import { replaceFile } from '../os/replace-file.js'
import { isListening } from '../transport/probe.js'
import { formatSocketFile } from '../transport/sockets.js'
import { localSocketOf } from './serve/directory-claim.js'

export interface LastError {
  /** ISO 8601. */
  readonly at: string
  readonly code: string | null
  readonly message: string
}

/** With these the directory is in use, another node's, or not this version's to write. */
const foreign: readonly unknown[] = ['ERR_LOCKED', 'ERR_IDENTITY_MISMATCH', 'ERR_FORMAT_NEWER']

const survivalMs = 30_000

const pathIn = (dataDir: string): string => path.join(dataDir, 'last-error.json')

/** Null if the error is not to be recorded. */
function textOf(dataDir: string, error: unknown): string | null {
  const code = error instanceof ClustorError ? error.code : null
  // A directory that no node has used yet must stay empty.
  if (foreign.includes(code) || !existsSync(path.join(dataDir, 'node.json'))) return null
  const last: LastError = { at: new Date().toISOString(), code, message: messageOf(error) }
  return `${JSON.stringify(last)}\n`
}

export async function writeLastError(dataDir: string, error: unknown): Promise<void> {
  const text = textOf(dataDir, error)
  if (text !== null) await replaceFile(pathIn(dataDir), text).catch(() => undefined)
}

/** For a process that must exit before its event loop runs. */
export function writeLastErrorSync(dataDir: string, error: unknown): void {
  const text = textOf(dataDir, error)
  try {
    if (text !== null) writeFileSync(pathIn(dataDir), text, { mode: 0o600 })
  } catch {
    // The process has printed the error too.
  }
}

/** Options are checked before the directory is claimed, so `dataDir` may be invalid, or belong to a running node. */
export async function recordFailedOpen(dataDir: unknown, error: unknown): Promise<void> {
  if (typeof dataDir !== 'string' || !existsSync(dataDir)) return
  const socket = localSocketOf(dataDir)
  if (existsSync(socket) && (await isListening(formatSocketFile(socket)))) return
  await writeLastError(dataDir, error)
}

/** Records why a step of a node's start has failed, because its program usually exits then. The record is removed if the node is
 *  still open a while later. */
export async function recordingFailure<Value>(
  { config, tasks }: { config: { dataDir: string }; tasks: { signal: AbortSignal } },
  step: Promise<Value>,
): Promise<Value> {
  try {
    return await step
  } catch (error) {
    if (error instanceof ClustorError && ['ERR_ABORTED', 'ERR_CLOSED'].includes(error.code))
      throw error
    await writeLastError(config.dataDir, error)
    pause(survivalMs, undefined, { ref: false, signal: tasks.signal }).then(
      () => clearLastError(config.dataDir),
      () => undefined,
    )
    throw error
  }
}

export const clearLastError = (dataDir: string): Promise<void> =>
  rm(pathIn(dataDir), { force: true }).catch(() => undefined)

export const readLastError = (dataDir: string): Promise<LastError | null> =>
  readFile(pathIn(dataDir), 'utf8')
    .then((text) => JSON.parse(text) as LastError)
    .catch(() => null)
