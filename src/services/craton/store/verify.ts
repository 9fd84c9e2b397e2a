import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import path from 'node:path'
import { GrowingTree } from '../core/growing-tree.js'
import { openCheckpoint } from '../core/note.js'
import type { RecordHead } from '../core/record.js'
import { parseHead, textHash } from '../core/record.js'
import { leafHash } from '../core/tree.js'
import { readIdentity } from './identity.js'
import type { ScannedRecord } from './scan.js'
import { scanSegment, segmentNames } from './scan.js'
import { currentName, segmentName } from './segments.js'
import { CratonError } from '../core/errors.js'

/** The first place where a log is not what it was. */
export interface BadPlace {
  readonly position: number
  readonly segment: string
  readonly offset: number
  readonly reason: string
}

export interface Verdict {
  readonly ok: boolean
  /** Records that hold. */
  readonly positions: number
  /** The root over them, base64. */
  readonly root: string
  readonly firstBad?: BadPlace
}

interface Known {
  readonly leaf: string
  readonly place: Omit<BadPlace, 'reason'>
}

/** Checks every byte of a log against its hashes, its chains, its tree and its last signature. Needs no key, and no server.
 *  @throws not_found when the directory has no log. */
export function verifyLog(dataDirectory: string): Verdict {
  if (!existsSync(path.join(dataDirectory, 'log'))) {
    throw new CratonError(
      'not_found',
      `${dataDirectory} has no folder log; name the data directory of a node`,
    )
  }
  return new Verifier(dataDirectory).run()
}

class Verifier {
  readonly #directory: string
  readonly #tree = new GrowingTree()
  readonly #streams = new Map<string, Known>()
  readonly #leaves: LeafFile
  readonly #signed: { readonly size: number; readonly root: Buffer } | null
  readonly #isForged: boolean
  #last: Omit<BadPlace, 'reason'> = { position: -1, segment: currentName, offset: 0 }

  constructor(dataDirectory: string) {
    this.#directory = path.join(dataDirectory, 'log')
    this.#leaves = new LeafFile(path.join(this.#directory, 'tree', '0'))
    const identity = readIdentity(dataDirectory)
    this.#signed = identity === null ? null : openCheckpoint(identity.checkpoint, identity.log_key)
    this.#isForged = identity !== null && this.#signed === null
  }

  run(): Verdict {
    try {
      const firstBad = this.#findBad()
      const { size: positions } = this.#tree
      const root = this.#tree.root().toString('base64')
      return firstBad === null
        ? { ok: true, positions, root }
        : { ok: false, positions, root, firstBad }
    } finally {
      this.#leaves.close()
    }
  }

  #findBad(): BadPlace | null {
    for (const [order, segment] of segmentNames(this.#directory).entries()) {
      const expected = segmentName(order)
      if (segment !== currentName && segment !== expected) {
        return { ...this.#next(expected, 0), reason: `segment ${expected} is missing` }
      }
      for (const record of scanSegment(this.#directory, segment)) {
        const bad = this.#check(record)
        if (bad !== null) return bad
      }
    }
    const { size } = this.#tree
    if (this.#isForged) {
      const reason = 'the checkpoint in meta/state.json is not signed by the key of the log'
      return { ...this.#next(this.#last.segment, this.#last.offset), reason }
    }
    if (this.#signed === null || size >= this.#signed.size) return null
    const reason = `the log ends after ${size} records, but ${this.#signed.size} were signed`
    return { ...this.#next(this.#last.segment, this.#last.offset), reason }
  }

  #check(record: ScannedRecord): BadPlace | null {
    const { segment, offset } = record
    const place = this.#next(segment, offset)
    const leaf = leafHash(record.head)
    const known = this.#leaves.read(place.position)
    if (known !== null && !known.equals(leaf)) {
      return { ...place, reason: 'the record header does not match its hash in the tree' }
    }
    const head = tryParse(record.head)
    if (head?.position !== place.position) {
      return { ...place, reason: `the record header is not that of position ${place.position}` }
    }
    if (textHash(record.stored.toString('latin1')) !== head.stored) {
      return { ...place, reason: 'the record body does not match the hash in its header' }
    }
    const before = this.#streams.get(`${head.tenant}/${head.stream}`)
    if ((before?.leaf ?? null) !== head.previous) {
      const { place: bad } = before ?? { place }
      return { ...bad, reason: `the record at position ${place.position} follows another one` }
    }
    this.#streams.set(`${head.tenant}/${head.stream}`, { leaf: leaf.toString('base64'), place })
    this.#tree.add(leaf)
    this.#last = place
    return this.#checkSigned(place)
  }

  #checkSigned(place: Omit<BadPlace, 'reason'>): BadPlace | null {
    if (this.#signed?.size !== this.#tree.size || this.#tree.root().equals(this.#signed.root)) {
      return null
    }
    return { ...place, reason: 'the records up to here are not those that were signed' }
  }

  #next(segment: string, offset: number): Omit<BadPlace, 'reason'> {
    return { position: this.#tree.size, segment, offset }
  }
}

function tryParse(line: Buffer): RecordHead | null {
  try {
    return parseHead(line.toString())
  } catch {
    return null
  }
}

/** The leaf hashes that were written beside the records. */
class LeafFile {
  readonly #descriptor: number | null
  #chunk: Buffer = Buffer.alloc(0)
  #first = 0

  constructor(file: string) {
    this.#descriptor = existsSync(file) ? openSync(file, 'r') : null
  }

  /** Reads in rising order. @returns null behind the end. */
  read(position: number): Buffer | null {
    if (this.#descriptor === null) return null
    let offset = (position - this.#first) * 32
    if (offset + 32 > this.#chunk.length) {
      const chunk = Buffer.allocUnsafe(32 * 4096)
      this.#first = position
      this.#chunk = chunk.subarray(
        0,
        readSync(this.#descriptor, chunk, 0, chunk.length, position * 32),
      )
      offset = 0
    }
    return offset + 32 > this.#chunk.length ? null : this.#chunk.subarray(offset, offset + 32)
  }

  close(): void {
    if (this.#descriptor !== null) closeSync(this.#descriptor)
  }
}
