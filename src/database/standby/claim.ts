import { ClustorError } from '../../base/errors.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { fenceOf } from './fence.js'

/** Why an application is no longer active. */
export type Loss =
  { readonly kind: 'successor'; readonly node: string } | { readonly kind: 'rolled-back' }

export interface ClaimParts {
  readonly partition: string
  /** Of its fence. */
  readonly id: string
  /** For how long an earlier application may still read. */
  readonly delayMs: number
  /** Whether the database was rolled back, restored or recovered since the fence was stored. */
  hasOtherHistory(): boolean
  onLoss(loss: Loss, error: ClustorError): void
}

/** The right of an active application to use one database: `held`, then `ending` or `lost`. */
export class Claim {
  readonly #parts: ClaimParts
  readonly #writableAtMs: number
  #isEnding = false
  #loss: ClustorError | null = null

  constructor(parts: ClaimParts) {
    this.#parts = parts
    this.#writableAtMs = performance.now() + parts.delayMs
  }

  get isHeld(): boolean {
    return !this.#isEnding && this.#loss === null
  }

  /** For how long an earlier application may still read. */
  get delayMs(): number {
    return Math.max(0, Math.ceil(this.#writableAtMs - performance.now()))
  }

  /** An open transaction may still commit. All other calls wait, because their process is about to end. */
  end(): void {
    this.#isEnding = true
  }

  lose(loss: Loss): ClustorError {
    if (this.#loss !== null) return this.#loss
    const { partition } = this.#parts
    const cause =
      loss.kind === 'successor'
        ? `${loss.node} has taken over the database ${partition}`
        : `the database ${partition} was rolled back or restored`
    const message = `this application is no longer the active one, because ${cause}; start it again as a standby`
    this.#loss = new ClustorError('ERR_DEPOSED', message, { fields: { partition } })
    this.#parts.onLoss(loss, this.#loss)
    return this.#loss
  }

  /** @param machine must have applied the claim's own fence. @throws ERR_DEPOSED; ERR_UNAVAILABLE while it ends. */
  assertMayRead(machine: MachineParts): void {
    this.#assertHeld()
    this.assertMayCommit(machine)
  }

  /** @throws ERR_UNAVAILABLE while it ends, or an earlier application may still read. */
  assertMayLock(): void {
    this.#assertHeld()
    if (this.delayMs > 0)
      throw new ClustorError('ERR_UNAVAILABLE', 'the previous application may still be reading')
  }

  /** @throws as `assertMayRead`. */
  assertMayCommit(machine: MachineParts): void {
    if (this.#loss !== null) throw this.#loss
    const fence = fenceOf(machine)
    if (fence === null || this.#parts.hasOtherHistory()) throw this.lose({ kind: 'rolled-back' })
    if (fence.id === this.#parts.id && fence.ended === undefined) return
    this.#assertHeld()
    throw this.lose({ kind: 'successor', node: fence.node })
  }

  #assertHeld(): void {
    if (this.#loss !== null) throw this.#loss
    if (this.#isEnding) throw new ClustorError('ERR_UNAVAILABLE', 'this application is ending')
  }
}
