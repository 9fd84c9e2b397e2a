import { createHash } from 'node:crypto'
import type { CodePart } from './commands.js'

interface Incoming {
  readonly bytes: Buffer
  receivedBytes: number
}

/** Uploads that no deployment has used yet: complete ones, and the first bytes of the others in base64. */
export interface Uploads {
  readonly fresh: readonly string[]
  readonly incoming: readonly { sha256: string; totalBytes: number; received: string }[]
}

/** The code of all agents, by its SHA-256. It is part of the replicated state, so a node that is up to date can run every agent
 *  and needs nobody to fetch a file from. */
export class CodeStore {
  readonly #codes = new Map<string, Buffer>()
  /** Code that no agent uses yet: uploaded, not deployed. */
  readonly #fresh = new Set<string>()
  readonly #incoming = new Map<string, Incoming>()

  get(sha256: string): Buffer | undefined {
    return this.#codes.get(sha256)
  }

  /** Takes one part; parts come in order.
   *  @returns the bytes that are there, all of them when the code is complete. */
  add({ sha256, offset, totalBytes, bytes }: CodePart): number {
    const known = this.#codes.get(sha256)
    if (known !== undefined) {
      this.#fresh.add(sha256)
      return known.length
    }
    const incoming = this.#incoming.get(sha256) ?? {
      bytes: Buffer.alloc(totalBytes),
      receivedBytes: 0,
    }
    if (offset !== incoming.receivedBytes) return incoming.receivedBytes
    incoming.bytes.set(bytes, offset)
    incoming.receivedBytes += bytes.length
    if (incoming.receivedBytes < totalBytes) {
      this.#incoming.set(sha256, incoming)
    } else {
      this.#incoming.delete(sha256)
      this.#codes.set(sha256, incoming.bytes)
      this.#fresh.add(sha256)
    }
    return incoming.receivedBytes
  }

  put(bytes: Buffer): void {
    this.#codes.set(createHash('sha256').update(bytes).digest('hex'), bytes)
  }

  /** Forgets what no agent uses, except what came since the last deployment. */
  keepOnly(used: ReadonlySet<string>): void {
    for (const sha256 of [...this.#codes.keys()]) {
      if (used.has(sha256)) this.#fresh.delete(sha256)
      else if (!this.#fresh.has(sha256)) this.#codes.delete(sha256)
    }
  }

  parts(): { readonly sha256: string; readonly bytes: Buffer }[] {
    return [...this.#codes].map(([sha256, bytes]) => ({ sha256, bytes }))
  }

  /** A snapshot may fall between the parts of an upload. */
  saveUploads(): Uploads {
    const incoming = [...this.#incoming].map(([sha256, { bytes, receivedBytes }]) => ({
      sha256,
      totalBytes: bytes.length,
      received: bytes.toString('base64', 0, receivedBytes),
    }))
    return { fresh: [...this.#fresh], incoming }
  }

  loadUploads({ fresh, incoming }: Uploads): void {
    for (const sha256 of fresh) this.#fresh.add(sha256)
    for (const { received, ...part } of incoming)
      this.add({ ...part, offset: 0, bytes: Buffer.from(received, 'base64') })
  }

  clear(): void {
    this.#codes.clear()
    this.#fresh.clear()
    this.#incoming.clear()
  }
}
