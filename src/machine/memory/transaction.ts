/** One command or query over a state in memory.
 *
 *  Each object of the state that the code reaches gets a draft, whose view the code works on. An object that the code has made itself
 *  is "new": it is handed back as it is, and the commit checks it and stores a copy. So the state never shares an object with the
 *  program, and holds nothing that a snapshot would change. */
import type { Fingerprint } from '../fingerprint.js'
import { ObjectTable } from '../object-numbers.js'
import { isReference, tags } from '../tokens.js'
import type { Token } from '../tokens.js'
import { externalNumbers, ValueReader } from '../value-reader.js'
import { UnsupportedValue, ValueTooLarge, writeValue } from '../value-writer.js'
import { ArrayDraft } from './array-draft.js'
import { CollectionDraft } from './collection-draft.js'
import type { Draft, DraftHost, Place } from './draft.js'
import { LeafDraft } from './leaf-draft.js'
import { ObjectDraft } from './object-draft.js'

/** Of one new value. Replicas must agree on it, so it is part of the format. */
const newBytesMax = 16 * 1024 * 1024

export class Transaction implements DraftHost {
  readonly #mode: 'read' | 'write'
  /** By target and by view. */
  readonly #drafts = new Map<unknown, Draft>()
  readonly #changed: Draft[] = []
  #new: Set<unknown> | null = null
  #isOpen = true

  constructor(mode: 'read' | 'write') {
    this.#mode = mode
  }

  viewOf(value: unknown, parent: Draft | null, key: unknown): unknown {
    if (typeof value !== 'object' || value === null || this.isNew(value)) return value
    return (this.#drafts.get(value) ?? this.#draftOf(value, { parent, key })).view
  }

  targetOf(value: unknown): unknown {
    return typeof value === 'object' ? (this.#drafts.get(value)?.target ?? value) : value
  }

  accept(value: unknown): unknown {
    const type = typeof value
    if (value === null || (type !== 'object' && type !== 'function' && type !== 'symbol')) {
      return value
    }
    const draft = this.#drafts.get(value)
    if (draft === undefined) (this.#new ??= new Set()).add(value)
    return draft?.target ?? value
  }

  isNew(value: unknown): boolean {
    return this.#new?.has(value) === true
  }

  assertOpen(): void {
    if (this.#isOpen) return
    throw new TypeError('the state was used after its command or query had returned; keep a copy')
  }

  willChange(draft: Draft, key: unknown): void {
    this.assertOpen()
    if (this.#mode === 'read') {
      throw new TypeError(
        `a query cannot change ${draft.path}${draft.stepTo(key)}; work on a copy, such as toSorted() gives`,
      )
    }
    if (!draft.isChanged) this.#changed.push(draft)
    draft.isChanged = true
  }

  /** @throws UnsupportedValue or a RangeError, before it has changed anything. */
  commit(fingerprint: Fingerprint): void {
    const copies = this.#new === null ? null : this.#copyNewValues(fingerprint)
    const copyOf = (value: unknown): unknown => copies?.get(value) ?? value
    for (const draft of this.#changed) draft.commit(copyOf, fingerprint)
  }

  rollback(): void {
    for (const draft of this.#changed) draft.rollback()
  }

  end(): void {
    this.#isOpen = false
  }

  #draftOf(target: object, place: Place): Draft {
    const draft = newDraft(this, target, place)
    this.#drafts.set(target, draft).set(draft.view, draft)
    // Nothing tells when a copy is changed.
    if (draft instanceof LeafDraft) this.#changed.push(draft)
    return draft
  }

  /** The copies go through the encoding of snapshots. They refer to the objects of the state where the originals refer to views. */
  #copyNewValues(fingerprint: Fingerprint): Map<unknown, unknown> {
    const external: object[] = []
    const table = new ObjectTable()
    const visit = (object: object): number => {
      const draft = this.#drafts.get(object)
      if (draft === undefined) return table.visit(object)
      return externalNumbers + external.push(draft.target) - 1
    }
    const options = { numbers: { visit }, bytesMax: newBytesMax }
    const values: unknown[] = []
    const tokens: Token[] = [null]
    table.visit(values)
    for (const draft of this.#changed) {
      draft.findNew((value, key) => {
        const start = tokens.length
        values.push(value)
        try {
          writeValue(tokens, value, '', options)
        } catch (error) {
          const isAboutValue = error instanceof UnsupportedValue || error instanceof ValueTooLarge
          if (isAboutValue) error.message = draft.path + draft.stepTo(key) + error.message
          throw error
        }
        fingerprint.add(tokens.slice(start).filter((token) => !isReference(token)))
      })
    }
    tokens[0] = [tags.array, values.length]
    const reader = new ValueReader(Infinity, external)
    reader.read(tokens)
    return new Map((reader.finish() as unknown[]).map((copy, at) => [values[at], copy]))
  }
}

/** The objects of a state come from `ValueReader`, so they are of this realm. */
function newDraft(host: DraftHost, target: object, place: Place): Draft {
  if (Array.isArray(target)) return new ArrayDraft(host, target as unknown[], place)
  if (target instanceof Map || target instanceof Set)
    return new CollectionDraft(host, target, place)
  const prototype: unknown = Object.getPrototypeOf(target)
  if (prototype !== Object.prototype && prototype !== null) {
    return new LeafDraft(host, target as Date, place)
  }
  return new ObjectDraft(host, target as Record<string, unknown>, place)
}
