import { inspect } from 'node:util'

import type { Fingerprint } from '../codec/fingerprint.js'

export type Visit = (value: unknown, key: unknown) => void
/** Gives the copy of a new value, and any other value itself. */
export type CopyOf = (value: unknown) => unknown
export type DraftClass<Target, Kind> = new (host: DraftHost, target: Target) => Kind

/** The changes of one command to one object of the state. An object that is only read has no draft. */
export interface Draft {
  readonly target: object
  /** Reports each new value that the object holds. The order is part of the result hash. */
  findNew(found: Visit): void
  /** Reports each key and value that the object has gained or lost. */
  compare(gained: (item: unknown) => void, lost: (item: unknown) => void): void
  /** Makes the changes permanent. It must not throw. */
  commit(copyOf: CopyOf, fingerprint: Fingerprint): void
  rollback(): void
}

/** What views and drafts need from their transaction. */
export interface DraftHost {
  readonly isReadOnly: boolean
  /** Whether some plain object still has a property that the command has deleted. */
  hasDeletedProperties: boolean
  /** What the user's code gets for a value of the state. */
  viewOf(value: unknown): unknown
  /** The object of the state that a view stands for; any other value itself. */
  targetOf(value: unknown): unknown
  /** `targetOf` for a value that is being stored. An object from outside the state is new from then on. */
  accept(value: unknown): unknown
  isNew(value: unknown): boolean
  draftOf(target: object): Draft | undefined
  /** Comes before each change. @throws in a query. */
  change<Target extends object, Kind extends Draft>(
    target: Target,
    key: unknown,
    kind: DraftClass<Target, Kind>,
  ): Kind
  /** Throws for an operation that a snapshot would not preserve. */
  refuse(target: object, what: string): never
}

/** Leads from the views of one state to the transaction that is running. */
export class Access {
  current: DraftHost | null = null

  /** @throws outside a command or query. */
  get host(): DraftHost {
    if (this.current !== null) return this.current
    throw new TypeError(
      'the state was used after its command or query had returned; keep a copy from plainCopy()',
    )
  }
}

/** The traps that all proxies have in common. */
export abstract class Traps<Target extends object> {
  protected readonly access: Access

  constructor(access: Access) {
    this.access = access
  }

  abstract set(target: Target, key: string | symbol, value: unknown): boolean

  defineProperty(target: Target, key: string | symbol, property: PropertyDescriptor): boolean {
    const { enumerable, writable, configurable } = property
    if (enumerable === true && writable === true && configurable === true) {
      return this.set(target, key, property.value)
    }
    const what = `have the getter, hidden or read-only property ${String(key)}`
    return this.access.host.refuse(target, what)
  }

  preventExtensions(target: Target): boolean {
    return this.access.host.refuse(target, 'be frozen or sealed')
  }

  setPrototypeOf(target: Target): boolean {
    return this.access.host.refuse(target, 'get another prototype')
  }
}

/** The property by which a proxy gives away its target. */
export const targetKey = Symbol('target')

/** Node.js prints the target of a proxy, and the objects below it. One that lacks changes of the running command needs this. */
export function printAs(target: object, shown: (this: object) => unknown): void {
  Reflect.defineProperty(target, inspect.custom, { value: shown, configurable: true })
}

export const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null

export const isCollection = (value: unknown): value is Map<unknown, unknown> | Set<unknown> =>
  value instanceof Map || value instanceof Set

export function isPlainObject(value: object): value is Record<string, unknown> {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}
