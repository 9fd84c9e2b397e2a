import { dirname } from 'node:path'

import type { Files } from '../../src/snapshot/files.js'

/** How a crash meets the call at which it comes: before it, in the middle of it, or right after it. */
export const crashKinds = ['before', 'torn', 'after'] as const
export type CrashKind = (typeof crashKinds)[number]

/** Thrown by every call from the crash on. */
export class Crash extends Error {}

/** A disk in memory that can stop at any call. What survives is what `Files` promises: the names of written files only once their
 *  directory was settled. */
export class MemoryFiles implements Files {
  readonly #files: Map<string, Buffer>
  /** Files whose names are not durable. */
  readonly #unsettled = new Set<string>()
  #crash: { readonly call: number; readonly kind: CrashKind; readonly onCrash: () => void } | null =
    null
  #calls = 0
  #crashed = false

  constructor(files: ReadonlyMap<string, Buffer> = new Map()) {
    this.#files = new Map(files)
  }

  /** Changing calls so far. */
  get calls(): number {
    return this.#calls
  }

  /** Stops at the given changing call, counted from now on. */
  crashAt(call: number, kind: CrashKind, onCrash = (): void => undefined): void {
    this.#crash = { call: this.#calls + call, kind, onCrash }
  }

  /** The disk as the next start finds it. */
  restarted(): MemoryFiles {
    const survivors = [...this.#files].filter(([path]) => !this.#unsettled.has(path))
    return new MemoryFiles(new Map(survivors))
  }

  /** Changes one byte of a file. */
  rot(path: string, offset = 0): void {
    const bytes = Buffer.from(this.#files.get(path) ?? [])
    bytes[offset] = (bytes[offset] ?? 0) ^ 1
    this.#files.set(path, bytes)
  }

  get paths(): readonly string[] {
    return [...this.#files.keys()].sort()
  }

  read(path: string): Promise<Buffer | null> {
    return this.#ask(() => this.#files.get(path) ?? null)
  }

  list(path: string): Promise<readonly string[]> {
    return this.#ask(() => {
      const inside = this.#below(path).map(
        (file) => file.slice(path.length + 1).split('/')[0] ?? '',
      )
      return [...new Set(inside)].sort()
    })
  }

  makeDirectory(): Promise<void> {
    return this.#change(() => undefined)
  }

  write(path: string, bytes: Uint8Array): Promise<void> {
    const put = (end: number): void => {
      if (!this.#files.has(path)) this.#unsettled.add(path)
      this.#files.set(path, Buffer.from(bytes.subarray(0, end)))
    }
    // A torn file may well have its name.
    const tear = (): void => {
      put(bytes.length >> 1)
      this.#unsettled.delete(path)
    }
    return this.#change(() => put(bytes.length), tear)
  }

  settle(directory: string): Promise<void> {
    return this.#change(() => this.#settleNames(directory))
  }

  replace(path: string, text: string): Promise<void> {
    return this.#change(() => this.#files.set(path, Buffer.from(text)))
  }

  append(path: string, text: string): Promise<void> {
    const add = (end: number): void => {
      const before = this.#files.get(path) ?? Buffer.alloc(0)
      this.#files.set(path, Buffer.concat([before, Buffer.from(text.slice(0, end))]))
    }
    return this.#change(
      () => add(text.length),
      () => add(text.length >> 1),
    )
  }

  move(from: string, to: string): Promise<void> {
    return this.#change(() => {
      for (const path of this.#below(from)) {
        const bytes = this.#files.get(path) ?? Buffer.alloc(0)
        this.#files.delete(path)
        this.#files.set(to + path.slice(from.length), bytes)
      }
      this.#settleNames(dirname(to))
    })
  }

  remove(path: string): Promise<void> {
    const drop = (paths: readonly string[]): void => {
      for (const each of paths) this.#files.delete(each)
    }
    return this.#change(
      () => drop(this.#below(path)),
      () => drop(this.#below(path).slice(0, 1)),
    )
  }

  #below(path: string): string[] {
    return this.paths.filter((file) => file === path || file.startsWith(`${path}/`))
  }

  #settleNames(directory: string): void {
    for (const path of this.#unsettled) {
      if (dirname(path) === directory) this.#unsettled.delete(path)
    }
  }

  async #ask<Value>(look: () => Value): Promise<Value> {
    if (this.#crashed) throw new Crash()
    await Promise.resolve()
    return look()
  }

  async #change(change: () => unknown, tear: () => unknown = change): Promise<void> {
    await Promise.resolve()
    if (this.#crashed) throw new Crash()
    this.#calls += 1
    if (this.#crash?.call !== this.#calls) {
      change()
      return
    }
    this.#crashed = true
    this.#crash.onCrash()
    if (this.#crash.kind === 'torn') tear()
    if (this.#crash.kind === 'after') change()
    throw new Crash()
  }
}
