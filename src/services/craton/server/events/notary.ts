import { CratonError } from '../../core/errors.js'
import type { Signer } from '../../core/note.js'
import { createSigner, formatReceipt, signCheckpoint } from '../../core/note.js'
import { parseHead } from '../../core/record.js'
import { inclusionProof } from '../../core/tree.js'
import { keys, originOf } from '../../core/state.js'
import type { EventLog } from '../../store/event-log.js'
import type { Tenants } from './tenants.js'

/** Signs what the log is, and proves that a record is in it. */
export class Notary {
  readonly #log: EventLog
  readonly #signingKey: Buffer
  readonly #tenants: Tenants
  #signing: Signer | null = null
  #newest = { size: -1, note: '' }

  constructor(log: EventLog, signingKey: Buffer, tenants: Tenants) {
    this.#log = log
    this.#signingKey = signingKey
    this.#tenants = tenants
  }

  /** The origin changes while a node replays a log that was recovered; under the old one, other records may have been signed. */
  get #signer(): Signer {
    const origin = originOf(this.#log.state)
    if (this.#signing?.origin !== origin) this.#signing = createSigner(origin, this.#signingKey)
    return this.#signing
  }

  /** The public key, as C2SP signed-note writes it. */
  get verifier(): string {
    return this.#signer.verifier
  }

  /** The signed checkpoint of everything that is applied here. Appends of one batch share one. */
  checkpoint(): string {
    const { size } = this.#log
    if (this.#newest.size !== size) {
      this.#newest = { size, note: signCheckpoint({ size, root: this.#log.root() }, this.#signer) }
    }
    return this.#newest.note
  }

  /** The signed checkpoint of the first `size` records. */
  checkpointAt(size: number): string {
    return signCheckpoint({ size, root: this.#log.root(size) }, this.#signer)
  }

  /** The receipt of a record of this tenant.
   *  @throws position_ahead, not_found for a record of another tenant, erased. */
  async receipt(tenant: number, position: number): Promise<string> {
    const { size } = this.#log
    if (position >= size) {
      throw new CratonError('position_ahead', `the log ends before position ${position}`, { size })
    }
    const [record] = this.#log.read(position, 1)
    const head = record === undefined ? null : parseHead(record.head)
    if (record === undefined || head?.tenant !== tenant) {
      throw new CratonError('not_found', `tenant ${tenant} has no event at position ${position}`)
    }
    const streamKeys = this.#log.state.get(keys.streamKeys(tenant, head.stream))
    const opened = (await this.#tenants.keys(tenant)).open(streamKeys, record.stored)
    if (opened === null) {
      throw new CratonError('erased', `the event at position ${position} was erased`)
    }
    return this.prove(position, record.head, opened.salt)
  }

  /** The receipt of a record whose salt is known. */
  prove(position: number, leaf: string, salt: Buffer): string {
    const checkpoint = this.checkpoint()
    const proof = inclusionProof(position, this.#newest.size, (level, index) =>
      this.#log.hashAt(level, index),
    )
    const extra = Buffer.concat([salt, Buffer.from(leaf)])
    return formatReceipt({ index: position, proof, extra, checkpoint })
  }
}
