/** Compares files by their device and inode, since different paths can name one file. */
import { statSync } from 'node:fs'

export function identityOf(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true })
  return `${dev} ${ino}`
}

/** False if either cannot be found. */
export function isSameFile(one: string, other: string): boolean {
  try {
    return identityOf(one) === identityOf(other)
  } catch {
    return false
  }
}

/** @param identity from `identityOf`. */
export function hasIdentity(path: string, identity: string): boolean {
  try {
    return identityOf(path) === identity
  } catch {
    return false
  }
}
