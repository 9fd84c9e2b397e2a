/** Lets two nodes find the anchors in which they differ without sending all (docs/reference/peer-protocol.md, "Calls"). */
import { createHash } from 'node:crypto'

/** What decides whether a row of the anchor table is newer than another. */
interface Position {
  readonly replica: number
  readonly partition: string
  readonly incarnation: number
  readonly epoch: number
  readonly index: number
}

const bucketCount = 256
const digestLength = 16
const emptyDigest = '0'.repeat(digestLength)

export function bucketOf({ partition }: Position): number {
  let bucket = 0
  for (let at = 0; at < partition.length; at += 1)
    bucket = (bucket * 31 + partition.charCodeAt(at)) % bucketCount
  return bucket
}

/** The digests of all buckets, concatenated. Equal rows must come in the same order on every node. */
export function digestsOf(rows: Iterable<Position>): string {
  const lines = Array.from({ length: bucketCount }, (): string[] => [])
  for (const row of rows) {
    const { replica, partition, incarnation, epoch, index } = row
    lines[bucketOf(row)]?.push(`${replica}/${partition} ${incarnation} ${epoch} ${index}\n`)
  }
  return lines.map((bucket) => digestOf(bucket.join(''))).join('')
}

const digestOf = (text: string): string =>
  text === '' ? emptyDigest : createHash('sha256').update(text).digest('hex').slice(0, digestLength)

/** The buckets in which `own` has rows, and differs from `other`. */
export function differingBuckets(own: string, other: string): number[] {
  const digestAt = (digests: string, bucket: number): string =>
    digests.slice(bucket * digestLength, (bucket + 1) * digestLength)
  return Array.from({ length: bucketCount }, (_, bucket) => bucket).filter(
    (bucket) => ![emptyDigest, digestAt(other, bucket)].includes(digestAt(own, bucket)),
  )
}
