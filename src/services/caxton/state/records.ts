const types = ['json', 'code'] as const
export type RecordType = (typeof types)[number]
const headBytes = 5

export interface SnapshotRecord {
  readonly type: RecordType
  readonly bytes: Buffer
}

/** A record of a snapshot is its type, its length and its bytes. @returns the first two. */
export function recordHead(type: RecordType, bytes: number): Buffer {
  const head = Buffer.alloc(headBytes)
  head[0] = types.indexOf(type)
  head.writeUInt32LE(bytes, 1)
  return head
}

/** The records of a stream whose chunks have any bounds.
 *  @throws when the stream ends in the middle of a record or holds an unknown type. */
export async function* readRecords(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<SnapshotRecord> {
  let parts: Uint8Array[] = []
  let heldBytes = 0
  let neededBytes = headBytes
  for await (const chunk of chunks) {
    parts.push(chunk)
    heldBytes += chunk.length
    if (heldBytes < neededBytes) continue
    let held = Buffer.concat(parts)
    while (held.length >= headBytes) {
      neededBytes = headBytes + held.readUInt32LE(1)
      if (held.length < neededBytes) break
      yield { type: typeOf(held[0]), bytes: held.subarray(headBytes, neededBytes) }
      held = held.subarray(neededBytes)
      neededBytes = headBytes
    }
    parts = [held]
    heldBytes = held.length
  }
  if (heldBytes > 0) throw new Error(`the snapshot ends in the middle of a record`)
}

/** The same for a snapshot that is here as a whole. */
export function* readAllRecords(bytes: Buffer): Generator<SnapshotRecord> {
  for (let offset = 0; offset < bytes.length;) {
    const start = offset + headBytes
    const end = start + bytes.readUInt32LE(offset + 1)
    yield { type: typeOf(bytes[offset]), bytes: bytes.subarray(start, end) }
    offset = end
  }
}

function typeOf(mark: number | undefined): RecordType {
  const type = types[mark ?? -1]
  if (type === undefined) throw new Error(`the snapshot holds a record of unknown type ${mark}`)
  return type
}
