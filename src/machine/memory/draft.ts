import type { Fingerprint } from '../fingerprint.js'

/** What a draft needs from its transaction. */
export interface DraftHost {
  /** What the user's code gets for a value of the state that was found in a draft, under a key. */
  viewOf(value: unknown, parent: Draft, key: unknown): unknown
  /** The object of the state that a view stands for; any other value itself. */
  targetOf(value: unknown): unknown
  /** `targetOf` for a value that is being stored. An object from outside the state is new from then on. */
  accept(value: unknown): unknown
  isNew(value: unknown): boolean
  /** @throws once the command or query has returned. */
  assertOpen(): void
  /** Comes before each change, and makes the draft part of the commit. @throws in a query. */
  willChange(draft: Draft, key: unknown): void
}

/** Where a draft was reached first. Only error messages use it. */
export interface Place {
  readonly parent: Draft | null
  readonly key: unknown
}

/** One object of the state during one transaction. */
export abstract class Draft<Target extends object = object> {
  /** What the user's code gets in place of the target. */
  abstract readonly view: object
  readonly target: Target
  isChanged = false
  protected readonly host: DraftHost
  readonly #place: Place

  constructor(host: DraftHost, target: Target, place: Place) {
    this.host = host
    this.target = target
    this.#place = place
  }

  /** Such as `state.accounts.get('ann')`. */
  get path(): string {
    let path = ''
    let { parent, key } = this.#place
    for (; parent !== null; { parent, key } = parent.#place) path = parent.stepTo(key) + path
    return String(key) + path
  }

  /** The part of a path that leads from this object to an item. */
  stepTo(key: unknown): string {
    return `.${String(key)}`
  }

  /** Reports each new value that this object holds. */
  abstract findNew(found: (value: unknown, key: unknown) => void): void

  /** Must not fail. @param copyOf gives the copy of a new value, and any other value itself. */
  abstract commit(copyOf: (value: unknown) => unknown, fingerprint: Fingerprint): void

  rollback(): void {
    // A draft that has not touched its target has nothing to take back.
  }
}

/** For the traps of operations that a snapshot would not preserve. */
export function refuse(draft: Draft, what: string): never {
  throw new TypeError(`${draft.path} cannot ${what}: the state holds only plain data`)
}

/** The traps that all views have in common. */
export abstract class ProxyDraft<Target extends object> extends Draft<Target> {
  readonly view: object = new Proxy(this.target, this)

  abstract set(target: Target, key: string | symbol, value: unknown): boolean

  defineProperty(target: Target, key: string | symbol, property: PropertyDescriptor): boolean {
    const { enumerable, writable, configurable } = property
    const isPlain = enumerable === true && writable === true && configurable === true
    if (!isPlain) refuse(this, `have the getter, hidden or read-only property ${String(key)}`)
    return this.set(target, key, property.value)
  }

  preventExtensions(): boolean {
    return refuse(this, 'be frozen or sealed')
  }

  setPrototypeOf(): boolean {
    return refuse(this, 'get another prototype')
  }
}
