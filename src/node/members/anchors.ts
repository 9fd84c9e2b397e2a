/** How far the logs of all replicas are known to have come: what tells an old copy of a log from the newest one. */
import { existsSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { readCount, readRecord, readReplica, readWord } from '../../control-plane/known-member.js'
import type { RecoveredEntries } from '../../raft/core-options.js'
import { parseCheckedJson, toCheckedJson } from '../../os/checked-json.js'
import { replaceFile } from '../../os/replace-file.js'
import { bucketOf, digestsOf } from './anchor-buckets.js'

/** An entry that a log held, committed and durable. No log loses such an entry, so one that lacks it is an older copy. */
export interface Anchor {
  /** Of the log: one that began anew has promised nothing of this. */
  readonly incarnation: number
  /** Of the partition: a recovery by force may take entries back. */
  readonly epoch: number
  readonly index: number
  readonly term: number
}

/** The anchor of one log. */
export interface AnchorRow extends Anchor {
  readonly replica: ReplicaId
  readonly partition: string
  /** The creation of the partition; absent from an older version. */
  readonly created?: number
}

const format = 1
/** A smaller table is always written whole. */
const splitRowsMin = 500

export const anchorsFileOf = (dataDir: string): string => path.join(dataDir, 'anchors.json')

/** The newest anchor of each log that was told, and the file that keeps them (docs/reference/data-directory.md). */
export class AnchorTable {
  readonly #file: string
  readonly #recentFile: string
  readonly #rows: Map<string, AnchorRow>
  /** The rows that `#file` lacks. The newer row of the two files counts, so a crash between their writes does no harm. */
  readonly #recent = new Map<string, AnchorRow>()
  #hasRecentFile: boolean
  /** Null once a key has come or gone. */
  #sortedKeys: readonly string[] | null = null
  /** Null once a row has changed. */
  #digests: string | null = null
  #revision = 0
  /** What the file held when the node was opened. */
  readonly #found: ReadonlyMap<string, AnchorRow>
  #isSaved: boolean

  /** @param onProblem hears of a file that cannot be read. The table then begins empty, and learns from the other nodes. */
  constructor(dataDir: string, onProblem: (error: ClustorError) => void) {
    this.#file = anchorsFileOf(dataDir)
    this.#rows = new Map(readFile(this.#file, onProblem).map((row) => [keyOf(row), row]))
    this.#recentFile = `${this.#file}.recent`
    this.#hasRecentFile = existsSync(this.#recentFile)
    if (this.#hasRecentFile) this.learn(readFile(this.#recentFile, onProblem))
    this.#isSaved = true
    this.#found = new Map(this.#rows)
  }

  /** Rises whenever something is learned. */
  get revision(): number {
    return this.#revision
  }

  /** The anchor that this data directory held itself, before any peer was asked. */
  found(replica: ReplicaId, partition: string): AnchorRow | undefined {
    return this.#found.get(keyOf({ replica, partition }))
  }

  get(replica: ReplicaId, partition: string): AnchorRow | undefined {
    return this.#rows.get(keyOf({ replica, partition }))
  }

  /** Takes in what is newer than what is known. */
  learn(rows: readonly AnchorRow[]): void {
    const news = rows.filter((row) => isNewer(row, this.#rows.get(keyOf(row))))
    if (news.length === 0) return
    const count = this.#rows.size
    for (const row of news) {
      const key = keyOf(row)
      this.#rows.set(key, row)
      this.#recent.set(key, row)
    }
    if (this.#rows.size !== count) this.#sortedKeys = null
    this.#digests = null
    this.#revision += 1
    this.#isSaved = false
  }

  /** For `differingBuckets`. */
  get digests(): string {
    return (this.#digests ??= digestsOf(this.#keys().flatMap((key) => this.#rows.get(key) ?? [])))
  }

  /** A page of rows, behind the key with which the page before it ended.
   *  @param buckets leaves out the rows of all other buckets. */
  page(
    after: string,
    countMax: number,
    buckets?: ReadonlySet<number>,
  ): { rows: AnchorRow[]; next: string | null } {
    const keys = this.#keys()
    const rows: AnchorRow[] = []
    let last = after
    for (let at = positionAfter(keys, after); at < keys.length; at += 1) {
      const key = keys[at] ?? ''
      const row = this.#rows.get(key)
      if (row === undefined || buckets?.has(bucketOf(row)) === false) continue
      if (rows.length === countMax) return { rows, next: last }
      rows.push(row)
      last = key
    }
    return { rows, next: null }
  }

  #keys(): readonly string[] {
    return (this.#sortedKeys ??= [...this.#rows.keys()].sort())
  }

  /** Writes the file when something is new. One call at a time.
   *  @param isOfUse forgets the logs of replicas and partitions that there are no more.
   *  @param maySplit whether recent rows may go into a file of their own. */
  async save(isOfUse: (row: AnchorRow) => boolean, maySplit = false): Promise<void> {
    if (this.#isSaved) return
    this.#isSaved = true
    const { size } = this.#rows
    // The square root balances the bytes of the two files.
    if (!maySplit || size < splitRowsMin || this.#recent.size > 16 * Math.sqrt(size))
      return this.#saveWhole(isOfUse)
    this.#hasRecentFile = true
    await writeFile(this.#recentFile, this.#recent)
  }

  async #saveWhole(isOfUse: (row: AnchorRow) => boolean): Promise<void> {
    const included = [...this.#recent]
    for (const [key, row] of this.#rows) {
      if (isOfUse(row)) continue
      this.#rows.delete(key)
      this.#sortedKeys = null
      this.#digests = null
    }
    await writeFile(this.#file, this.#rows)
    for (const [key, row] of included) if (this.#recent.get(key) === row) this.#recent.delete(key)
    if (this.#hasRecentFile) await rm(this.#recentFile, { force: true })
    this.#hasRecentFile = false
  }
}

const writeFile = (file: string, rows: ReadonlyMap<string, AnchorRow>): Promise<void> =>
  replaceFile(file, toCheckedJson({ format, anchors: [...rows.values()] }, 0))

function positionAfter(sortedKeys: readonly string[], key: string): number {
  let [low, high] = [0, sortedKeys.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sortedKeys[middle] ?? '') > key) high = middle
    else low = middle + 1
  }
  return low
}

/** Reads a row of another node or of the file. @throws ERR_PROTOCOL */
export function readAnchorRow(value: unknown): AnchorRow {
  const map = readRecord(value)
  return {
    replica: readReplica(map['replica']),
    partition: readWord(map, 'partition'),
    ...(map['created'] !== undefined && { created: readCount(map['created'], 'created') }),
    incarnation: readCount(map['incarnation'], 'incarnation'),
    epoch: readCount(map['epoch'], 'epoch'),
    index: readCount(map['index'], 'index'),
    term: readCount(map['term'], 'term'),
  }
}

/** Whether a log still holds its anchor. Of an entry that was removed behind a snapshot nothing is left to compare, and the
 *  snapshot holds it. */
export function holdsAnchor(entries: RecoveredEntries, { index, term }: Anchor): boolean {
  if (index > entries.lastIndex) return false
  let end = Number(entries.firstIndex)
  // Up to 0.6.0, a replica told the term 0 while it installed a snapshot.
  if (index < end || term === 0) return true
  const run = entries.runs.find(({ count }) => index < (end += count))
  return run?.term === term
}

const keyOf = ({ replica, partition }: Pick<AnchorRow, 'replica' | 'partition'>): string =>
  `${replica}/${partition}`

function isNewer(row: Anchor, known: Anchor | undefined): boolean {
  if (known === undefined) return true
  const differences = [
    row.incarnation - known.incarnation,
    row.epoch - known.epoch,
    row.index - known.index,
  ]
  return (differences.find((difference) => difference !== 0) ?? 0) > 0
}

function readFile(file: string, onProblem: (error: ClustorError) => void): AnchorRow[] {
  try {
    const map = parseCheckedJson(readFileSync(file, 'utf8'))
    if (map['format'] !== format) throw new Error('unknown format')
    // As many as there are logs in the cluster.
    return (map['anchors'] as unknown[]).map(readAnchorRow)
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return []
    const message = `${file} is corrupt (${messageOf(cause)}) and is ignored; the other nodes supply its content again. Check this machine's disk`
    onProblem(new ClustorError('ERR_LOG_CORRUPT', message, { cause, fields: { path: file } }))
    return []
  }
}
