import type { CloudEvent } from '../../core/event.js'
import type { RecordLabel } from '../../core/record.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import { Signal } from '../../store/signal.js'
import type { EventQuery } from './reader.js'
import { logName } from './reader.js'
import type { StreamNames } from './stream-names.js'

/** A feed's interest in new records. */
export class Subscription {
  /** As the log knows it. */
  readonly stream: string | undefined
  readonly streamPrefix: string
  /** Undefined for all types. */
  readonly typeTags: readonly string[] | undefined
  readonly #woken = new Signal()
  #firstMatch: number | null = null

  constructor(tenantKeys: TenantKeys, { stream, streamPrefix = '', types }: EventQuery) {
    this.stream = stream === undefined ? undefined : logName(tenantKeys, stream)
    this.streamPrefix = streamPrefix
    this.typeTags = types?.map((type) => tenantKeys.typeTag(type))
  }

  /** The first position that may match since the last call; null if none comes within the timeout. */
  async next(timeoutMs: number): Promise<number | null> {
    if (this.#firstMatch === null) await this.#woken.next(timeoutMs)
    const position = this.#firstMatch
    this.#firstMatch = null
    return position
  }

  wake(position: number): void {
    this.#firstMatch ??= position
    this.#woken.notify()
  }
}

type Groups = Map<string, Set<Subscription>>

/** The subscriptions of one tenant, each filed under its most selective filter. */
export class TenantSubscriptions {
  readonly keys: TenantKeys
  readonly all = new Set<Subscription>()
  readonly #names: StreamNames
  readonly #byStream: Groups = new Map()
  readonly #byPrefix: Groups = new Map()
  /** Those without any filter are under the empty tag. */
  readonly #byType: Groups = new Map()

  constructor(keys: TenantKeys, names: StreamNames) {
    this.#names = names
    this.keys = keys
  }

  add(subscription: Subscription): void {
    const [groups, names] = this.#placeOf(subscription)
    for (const name of names)
      groups.set(name, (groups.get(name) ?? new Set<Subscription>()).add(subscription))
    this.all.add(subscription)
  }

  remove(subscription: Subscription): void {
    const [groups, names] = this.#placeOf(subscription)
    for (const name of names) {
      groups.get(name)?.delete(subscription)
      if (groups.get(name)?.size === 0) groups.delete(name)
    }
    this.all.delete(subscription)
  }

  /** Whether a record must be decrypted to find its subscribers. */
  needsEvent(label: RecordLabel): boolean {
    const needsName = this.#byPrefix.size > 0 && this.#names.get(label) === undefined
    return label.typeTag === undefined || needsName
  }

  /** Wakes those that want a record. @param event required if `needsEvent`, unless it was erased. */
  wake(label: RecordLabel, event?: CloudEvent): void {
    if (event !== undefined) {
      label.typeTag = this.keys.typeTag(event.type)
      this.#names.set(label, event.subject)
    }
    const { position, stream, typeTag } = label
    const wakeGroup = (group: Iterable<Subscription> = []): void => {
      for (const each of group)
        if (each.typeTags?.some((tag) => tag === typeTag) ?? true) each.wake(position)
    }
    wakeGroup(this.#byStream.get(stream))
    wakeGroup(this.#byType.get(''))
    if (typeof typeTag === 'string') wakeGroup(this.#byType.get(typeTag))
    const subject = this.#byPrefix.size > 0 ? (this.#names.get(label) ?? '') : ''
    for (let end = 1; end <= subject.length; end += 1)
      wakeGroup(this.#byPrefix.get(subject.slice(0, end)))
  }

  #placeOf({ stream, streamPrefix, typeTags = [''] }: Subscription): [Groups, readonly string[]] {
    if (stream !== undefined) return [this.#byStream, [stream]]
    return streamPrefix === '' ? [this.#byType, typeTags] : [this.#byPrefix, [streamPrefix]]
  }
}
