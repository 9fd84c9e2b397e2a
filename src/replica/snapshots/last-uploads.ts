/** The uploads of a replica whose node drains and then closes.
 *
 *  The first runs beside the transfer of the leadership, because the successor may be stopping too. The second runs when the replica
 *  has stopped, so that no write is acknowledged after it. Both upload only applied entries, which are committed, so a leader that has
 *  lost its majority may still do so. */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { asClustorError } from '../stop-errors.js'
import type { ReplicaPosition } from './applied-times.js'
import type { UploadDeadline } from './upload-deadline.js'

/** What the last uploads need from the shipper. */
export interface LastUploadPorts extends ReplicaPosition {
  readonly partition: string
  /** Whether this replica is the only voter, and has yet to elect itself and apply its log. */
  isTakingOver(): boolean
  campaign(): void
  /** Whether this replica leads, or has heard of no leader since it did. */
  isLastLeader(): boolean
  /** The last entry in the backup; null if the shipper does not know. */
  shippedIndex(): number | null
  /** Uploads the applied entries. */
  readonly upload: () => Promise<void>
  readonly probe: () => Promise<unknown>
  onLeftOut(error: ClustorError): void
}

const takeOverMsMax = 2_000
const pollMs = 5

export class LastUploads {
  readonly #ports: LastUploadPorts
  readonly #deadline: UploadDeadline
  /** The shipper forgets its index when the leadership ends. */
  #knownIndex: number | null = null
  #hasFailed = false
  #hasLed: boolean

  constructor(ports: LastUploadPorts, deadline: UploadDeadline) {
    this.#ports = ports
    this.#deadline = deadline
    this.#hasLed = ports.isLastLeader()
  }

  /** Whether it has been the last leader that it knew of, when the drain began or since. */
  get hasLed(): boolean {
    this.#hasLed ||= this.#ports.isLastLeader()
    return this.#hasLed
  }

  /** Whether no other replica is known to continue the backup. */
  get #isResponsible(): boolean {
    return this.#ports.isLeader() || (this.hasLed && !this.#ports.hasLeader())
  }

  /** If so, a call to the archive may still hang. */
  get hasFailed(): boolean {
    return this.#hasFailed
  }

  /** Ignores errors, because `finish` tries again. */
  async begin(): Promise<void> {
    if (this.#ports.isTakingOver()) await this.#takeOver()
    await this.#upload()
  }

  /** To be called when the replica has stopped. Reports the entries that it leaves out. */
  async finish(): Promise<void> {
    const failure = await this.#upload()
    if (failure === null) return
    const [{ partition }, lastIndex] = [this.#ports, this.#ports.appliedIndex()]
    const range = { partition, knownIndex: this.#knownIndex, lastIndex }
    this.#ports.onLeftOut(leftOut('the node has stopped', range, failure))
  }

  /** A node that stops right after its start has applied nothing yet, so it would leave the partition out. */
  async #takeOver(): Promise<void> {
    if (!this.#ports.isLeader()) this.#ports.campaign()
    const endMs = performance.now() + Math.min(takeOverMsMax, this.#deadline.leftMs / 2)
    while (this.#ports.isTakingOver() && performance.now() < endMs) await pause(pollMs)
  }

  /** @returns why entries are still missing; null if none are, or another replica uploads them. */
  async #upload(): Promise<ClustorError | null> {
    const ports = this.#ports
    if (!this.#isResponsible || this.#shippedIndex() >= ports.appliedIndex()) return null
    const failure = await this.#deadline
      .run(ports.upload, ports.probe)
      .then(() => null, asClustorError)
    this.#hasFailed = failure !== null
    return this.#shippedIndex() >= ports.appliedIndex() ? null : failure
  }

  #shippedIndex(): number {
    this.#knownIndex = this.#ports.shippedIndex() ?? this.#knownIndex
    return this.#knownIndex ?? 0
  }
}

interface LeftOutRange {
  readonly partition: string
  /** The last entry in the backup; null if that is not known. */
  readonly knownIndex: number | null
  readonly lastIndex: number
}

/** @param event begins the message. */
export function leftOut(
  event: string,
  { partition, knownIndex, lastIndex }: LeftOutRange,
  cause: ClustorError,
): ClustorError {
  const missing =
    knownIndex === null
      ? `may lack entries up to ${lastIndex}`
      : `lacks entries ${knownIndex + 1} to ${lastIndex}`
  const message = `${event}, and the backup of partition ${partition} ${missing}: ${cause.message}. Keep the data directory; the next leader uploads them`
  const details = { cause, fields: { partition, lastIndex } }
  return new ClustorError('ERR_BACKUP_INCOMPLETE', message, details)
}
