import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import { decrypt, encrypt } from './cipher.js'
import { syncPath } from '../store/durable.js'

/** Wraps the keys of tenants and the signing key. It never leaves where it is. */
export interface MasterKey {
  wrap(key: Buffer): Promise<string>
  /** @throws when the key was wrapped by another one, or whoever holds it does not answer. */
  unwrap(wrapped: string): Promise<Buffer>
}

const keyBytes = 32

/** A key in a file that only its owner reads. */
export class LocalMasterKey implements MasterKey {
  readonly #file: string
  readonly #key: Buffer

  /** @throws invalid_request when the file holds no key. */
  constructor(file: string) {
    this.#file = file
    this.#key = Buffer.from(readFileSync(file, 'utf8').trim(), 'base64')
    if (this.#key.length !== keyBytes) {
      throw new CratonError(
        'invalid_request',
        `${file} holds no master key; craton-admin keys create FILE makes one`,
      )
    }
  }

  /** The key of a file that is made when it is missing. */
  static openOrCreate(file: string): LocalMasterKey {
    if (!existsSync(file)) createMasterKeyFile(file)
    return new LocalMasterKey(file)
  }

  wrap(key: Buffer): Promise<string> {
    return Promise.resolve(encrypt(this.#key, key).toString('base64url'))
  }

  unwrap(wrapped: string): Promise<Buffer> {
    try {
      return Promise.resolve(decrypt(this.#key, Buffer.from(wrapped, 'base64url')))
    } catch (error) {
      const message = `the keys of this log are wrapped by another master key than ${this.#file}; copy that file from a node that has been running`
      return Promise.reject(new CratonError('unavailable', message, {}, { cause: error }))
    }
  }
}

/** No encryption: keys are kept as they are. */
export const noMasterKey: MasterKey = {
  wrap: (key) => Promise.resolve(`plain:${key.toString('base64url')}`),
  unwrap: (wrapped) => Promise.resolve(Buffer.from(wrapped.replace(/^plain:/, ''), 'base64url')),
}

/** @throws when the file is there already. */
export function createMasterKeyFile(file: string): void {
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(file, `${randomBytes(keyBytes).toString('base64')}\n`, {
    mode: 0o600,
    flag: 'wx',
    flush: true,
  })
  // Every event is lost with this file.
  syncPath(path.dirname(file))
}
