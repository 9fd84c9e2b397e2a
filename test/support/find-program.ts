import { spawnSync } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import path from 'node:path'

/** Where a program of the machine is; null when it is not installed. */
export function findProgram(name: string): string | null {
  const folders = (process.env.PATH ?? '').split(path.delimiter)
  const candidates = folders.map((folder) => path.join(folder, name))
  return candidates.find(isExecutable) ?? null
}

/** The `openssl` of macOS is LibreSSL, which has other defaults and messages. */
export const hasOpenSsl = (): boolean =>
  String(spawnSync('openssl', ['version']).stdout).startsWith('OpenSSL')

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return true
  } catch {
    return false
  }
}
