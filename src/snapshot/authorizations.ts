/** `snapshots/authorizations.log`: which snapshots allowed the log to be cut, each line chained to the one before it. */
import { createHash } from 'node:crypto'

import type { Files } from './files.js'
import { toHex } from './manifest.js'

export interface Authorization {
  readonly manifest_id: string
  readonly base_index: number
  readonly auth_seq: number
  readonly manifest_hash: string
  readonly recorded_at_ms: number
  readonly chain_hash: string
}

type Authorized = Pick<
  Authorization,
  'manifest_id' | 'base_index' | 'manifest_hash' | 'recorded_at_ms'
>

/** Appends to the file, one call at a time. It grows for years, so it is read only once, and after a write that failed. */
export class AuthorizationLog {
  readonly #files: Files
  readonly #path: string
  #last: Authorization | undefined

  constructor(files: Files, path: string) {
    this.#files = files
    this.#path = path
  }

  async append(snapshot: Authorized): Promise<void> {
    const next = nextAuthorization(this.#last ?? (await this.#recover()), snapshot)
    this.#last = undefined
    await this.#files.append(this.#path, lineOf(next))
    this.#last = next
  }

  /** Removes a torn line, behind which no other could be read. @returns the last whole one. */
  async #recover(): Promise<Authorization | undefined> {
    const text = (await this.#files.read(this.#path))?.toString() ?? ''
    const known = readAuthorizations(text)
    const whole = known.map(lineOf).join('')
    if (whole !== text) await this.#files.replace(this.#path, whole)
    return known.at(-1)
  }
}

const lineOf = (authorization: Authorization): string => `${JSON.stringify(authorization)}\n`

/** The line after `previous`. */
export function nextAuthorization(
  previous: Authorization | undefined,
  snapshot: Authorized,
): Authorization {
  const link = { ...snapshot, auth_seq: (previous?.auth_seq ?? 0) + 1 }
  return { ...link, chain_hash: chainHash(previous?.chain_hash, link) }
}

/** SHA-256 of the hash before (32 zeros at the beginning), the id, the number and the manifest's hash as text. */
export function chainHash(
  previous: string | undefined,
  link: Pick<Authorization, 'manifest_id' | 'auth_seq' | 'manifest_hash'>,
): string {
  const number = Buffer.alloc(8)
  number.writeBigUInt64BE(BigInt(link.auth_seq))
  const before = previous === undefined ? Buffer.alloc(32) : Buffer.from(previous.slice(2), 'hex')
  const hash = createHash('sha256').update(before).update(link.manifest_id)
  return toHex(hash.update(number).update(link.manifest_hash).digest())
}

/** The lines of the file as far as the chain holds: a crash may have torn the last one. */
export function readAuthorizations(text: string): readonly Authorization[] {
  const lines: Authorization[] = []
  for (const line of text.split('\n')) {
    const found = parseAfter(lines.at(-1), line)
    if (found === null) break
    lines.push(found)
  }
  return lines
}

function parseAfter(previous: Authorization | undefined, line: string): Authorization | null {
  try {
    const found = JSON.parse(line) as Authorization
    return chainHash(previous?.chain_hash, found) === found.chain_hash ? found : null
  } catch {
    return null
  }
}
