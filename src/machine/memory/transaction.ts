/** One command or query over a state in memory.
 *
 *  The code works on views of the state's objects, and each object that it changes gets a draft. An object that the code has made
 *  itself is "new": it is handed back as it is, and the commit checks it and stores a copy. So the state never shares an object with
 *  the program, and holds nothing that a snapshot would change. */
import type { Fingerprint } from '../codec/fingerprint.js'
import { CollectionView } from './collection-view.js'
import { isCollection, isObject, targetKey } from './draft.js'
import type { Draft, DraftClass, DraftHost } from './draft.js'
import { commitBytes, DateView, isBytes } from './leaf-views.js'
import type { Bytes } from './leaf-views.js'
import { copyFlatValues, copyValues } from './new-values.js'
import type { Copies } from './new-values.js'
import { pathOf, stepTo } from './paths.js'
import { itemBytes, SizeWalk } from './size-walk.js'
import { Slots } from './slots.js'
import { SmallMap } from './small-map.js'
import type { Views } from './views.js'

/** `legacy-write` is for commands before the gate `machine-rules`; see CollectionTraps. */
export type Mode = 'read' | 'write' | 'legacy-write'

/** How many more items than it has added are looked at, to find what a command frees. */
const freedItemsMax = 100_000

let lastSerial = 0

export class Transaction implements DraftHost {
  readonly isReadOnly: boolean
  hasDeletedProperties = false
  /** The size of what was stored, whatever it has replaced. */
  storedBytes = 0
  readonly #isLegacy: boolean
  readonly #serial = ++lastSerial
  readonly #views: Views
  readonly #root: unknown
  #drafts: SmallMap<object, Draft> | null = null
  #new: SmallMap<unknown, null> | null = null
  /** The views that end with this transaction, by target, and their targets. */
  #temporary: { views: SmallMap<object, object>; targets: SmallMap<object, object> } | null = null
  /** The Dates that a command has read. Nothing tells when one is changed. */
  #dates: Date[] | null = null

  constructor(views: Views, root: unknown, mode: Mode) {
    this.#views = views
    this.#root = root
    this.isReadOnly = mode === 'read'
    this.#isLegacy = mode === 'legacy-write'
  }

  viewOf(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value
    const view = Slots.viewOf(value)
    return view === undefined || this.#isLegacy ? this.#prepareView(value) : view
  }

  targetOf(value: unknown): unknown {
    if (!isObject(value)) return value
    const target = Reflect.get(value, targetKey) as unknown
    // An object of the program may inherit from a view, or wrap one.
    if (isObject(target) && Slots.viewOf(target) === value) return target
    return (
      CollectionView.targetOf(value, this.#views.access) ??
      DateView.targetOf(value, this.#serial) ??
      this.#temporary?.targets.get(value) ??
      value
    )
  }

  accept(value: unknown): unknown {
    this.storedBytes += itemBytes(value)
    if (!needsCheck(value)) return value
    const target = this.targetOf(value)
    if (target === value && !this.isNew(value)) (this.#new ??= new SmallMap()).add(value, null)
    return target
  }

  isNew(value: unknown): boolean {
    return needsCheck(value) && this.#new?.has(value) === true
  }

  draftOf(target: object): Draft | undefined {
    return this.#drafts?.get(target)
  }

  change<Target extends object, Kind extends Draft>(
    target: Target,
    key: unknown,
    kind: DraftClass<Target, Kind>,
  ): Kind {
    if (this.isReadOnly) {
      const path = pathOf(this.#root, target) + stepTo(target, key)
      throw new TypeError(`a query cannot change ${path}; work on a copy, such as toSorted() gives`)
    }
    const known = this.draftOf(target)
    if (known !== undefined) return known as Kind
    // Only a state without a storage can hold such an object.
    if (!Object.isExtensible(target)) this.refuse(target, 'be frozen or sealed')
    const draft = new kind(this, target)
    ;(this.#drafts ??= new SmallMap()).add(target, draft)
    return draft
  }

  refuse(target: object, what: string): never {
    const path = pathOf(this.#root, target)
    throw new TypeError(`${path} cannot ${what}: the state holds only plain data`)
  }

  /** @throws UnsupportedValue or a RangeError, before it has changed anything. */
  commit(fingerprint: Fingerprint): void {
    const drafts = this.#drafts?.values ?? []
    const copies = this.#new === null ? null : this.#copyNewValues(drafts, fingerprint)
    const copyOf = (value: unknown): unknown => copies?.get(value) ?? value
    for (const draft of drafts) draft.commit(copyOf, fingerprint)
    this.#dates?.forEach((date) => DateView.commit(date, fingerprint))
    this.#temporary?.views.keys.forEach((target) => {
      if (isBytes(target)) commitBytes(target, this.viewOf(target) as Bytes, fingerprint)
    })
  }

  rollback(): void {
    for (const draft of this.#drafts?.values ?? []) draft.rollback()
  }

  /** By how much a commit would grow the state. An object that has lost a reference counts as freed unless it has gained one. */
  growthBytes(): number {
    const seen = new Set<unknown>()
    const isFirstVisit = (object: unknown): boolean => seen.size < seen.add(object).size
    const gained = new SizeWalk((object) => {
      const target = this.targetOf(object)
      return isFirstVisit(target) && target === object
    })
    const lostItems: unknown[] = []
    for (const draft of this.#drafts?.values ?? []) {
      seen.add(draft.target)
      draft.compare(
        (item) => gained.add(this.viewOf(item)),
        (item) => lostItems.push(item),
      )
    }
    gained.run()
    const lost = new SizeWalk(isFirstVisit)
    for (const item of lostItems) lost.add(item)
    lost.run(gained.itemCount + freedItemsMax)
    return gained.bytes - lost.bytes
  }

  #prepareView(target: object): object {
    if (this.isNew(target)) return target
    const view = this.#views.lasting(target)
    if (view === undefined || (this.#isLegacy && isCollection(target))) {
      return this.#temporaryView(target)
    }
    const isFirstRead = target instanceof Date && DateView.refresh(view as Date, this.#serial)
    if (isFirstRead && !this.isReadOnly) (this.#dates ??= []).push(view as Date)
    return view
  }

  #temporaryView(target: object): object {
    this.#temporary ??= { views: new SmallMap(), targets: new SmallMap() }
    const { views, targets } = this.#temporary
    const known = views.get(target)
    if (known !== undefined) return known
    const view = this.#views.temporary(target)
    views.add(target, view)
    targets.add(view, target)
    return view
  }

  /** The copies get their views at once, so that reading them never needs memory. */
  #copyNewValues(drafts: readonly Draft[], fingerprint: Fingerprint): Copies {
    const copies =
      copyFlatValues(drafts, fingerprint) ??
      copyValues(drafts, fingerprint, { host: this, root: this.#root })
    const walk = new SizeWalk((object) => {
      if (Slots.viewOf(object) !== undefined) return false
      return (
        this.#views.lasting(object) !== undefined || this.#temporary?.views.has(object) !== true
      )
    })
    for (const copy of copies.values) walk.add(copy)
    walk.run()
    this.storedBytes += walk.bytes
    return copies
  }
}

/** Whether a value is anything but a primitive that a state can hold. */
const needsCheck = (value: unknown): boolean =>
  isObject(value) || typeof value === 'function' || typeof value === 'symbol'
