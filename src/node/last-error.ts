/** `last-error.json`: why a node has exited, for `clustor why` on its machine. Nothing depends on it, so every failure is ignored. */
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError, messageOf } from '../base/errors.js'
import { replaceFile } from '../os/replace-file.js'

export interface LastError {
  /** ISO 8601. */
  readonly at: string
  readonly code: string | null
  readonly message: string
}

/** With these the directory is in use, another node's, or not this version's to write. */
const foreign: readonly unknown[] = ['ERR_LOCKED', 'ERR_IDENTITY_MISMATCH', 'ERR_FORMAT_NEWER']

const pathIn = (dataDir: string): string => path.join(dataDir, 'last-error.json')

export async function writeLastError(dataDir: string, error: unknown): Promise<void> {
  const code = error instanceof ClustorError ? error.code : null
  // A directory that no node has used yet must stay empty.
  if (foreign.includes(code) || !existsSync(path.join(dataDir, 'node.json'))) return
  const last: LastError = { at: new Date().toISOString(), code, message: messageOf(error) }
  await replaceFile(pathIn(dataDir), `${JSON.stringify(last)}\n`).catch(() => undefined)
}

export const clearLastError = (dataDir: string): Promise<void> =>
  rm(pathIn(dataDir), { force: true }).catch(() => undefined)

export const readLastError = (dataDir: string): Promise<LastError | null> =>
  readFile(pathIn(dataDir), 'utf8')
    .then((text) => JSON.parse(text) as LastError)
    .catch(() => null)
