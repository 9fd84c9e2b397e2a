/** The wire for programs that speak it: docs/reference/protocol.md says the same to people. Everything here is made by the code that speaks. */
import { ClustorError } from '../../base/errors.js'
import { asIndex, asTerm } from '../../base/ids.js'
import { writeUint64 } from '../../base/integers.js'
import { entryKinds } from '../../raft/entry-range.js'
import {
  writeAnswer,
  writeCredit,
  writeEntry,
  writeError,
  writeOpenChannel,
  writeOpenSession,
  writeOperate,
  writePropose,
  writeQuery,
  writeStatus,
  writeSubscribe,
} from './client-codec.js'
import { bodyBytesMax, controlBytesMax, describeType, frameTypes } from './frame-types.js'
import { FrameWriter } from './frame-writer.js'
import { encodeGreeting, protocolVersions } from './handshake.js'

/** Files of the catalogue, by name. */
export interface Catalog {
  readonly 'wire_catalog.json': object
  readonly 'wide_int_catalog.json': object
  readonly 'chunked_list_schema.json': object
  readonly 'wire_vectors.json': object
}

/** What does not fit into one frame: the frames that ask for more of it, and the one that carries a part. */
const chunkedLists = [
  { name: 'snapshot', asked_by: [frameTypes.pull], carried_by: frameTypes.piece },
  {
    name: 'subscription',
    asked_by: [frameTypes.subscribe, frameTypes.credit],
    carried_by: frameTypes.entry,
  },
].map(({ name, asked_by: asked, carried_by: carried }) => ({
  name,
  asked_by: asked.map(describeType),
  carried_by: describeType(carried),
}))

/** An integer of 8 bytes in an example. */
type Wide = Readonly<Record<string, number>>

interface Example {
  readonly name: string
  /** Values that are found again in the bytes. */
  readonly wide?: Wide
  readonly write: (writer: FrameWriter) => void
}

const tag = { channel: 1, request: 7 }
const payload = Buffer.from('payload')
const index = 2 ** 52 + 1
const term = 2 ** 52 + 2
const session = 2 ** 52 + 3
const sequence = 2 ** 52 + 4
const acknowledgedSequence = 2 ** 52 + 5

/** One of each frame between clients and nodes. */
const examples: readonly Example[] = [
  {
    name: 'hello',
    write: (writer) => {
      const hello = { ...protocolVersions, purpose: 'client', cluster: 'orders' }
      writer.frame(encodeGreeting('hello', hello))
    },
  },
  { name: 'open-channel', write: (writer) => writeOpenChannel(writer, 1, 'default/key-value') },
  { name: 'propose', write: (writer) => writePropose(writer, tag, null, payload) },
  {
    name: 'propose in a session',
    wide: { session, sequence, acknowledgedSequence },
    write: (writer) => {
      const stamp = { session: asIndex(session), sequence, acknowledgedSequence }
      writePropose(writer, tag, stamp, payload)
    },
  },
  { name: 'query', write: (writer) => writeQuery(writer, tag, 'linearizable', payload) },
  { name: 'query, local', write: (writer) => writeQuery(writer, tag, 'local', payload) },
  { name: 'open-session', write: (writer) => writeOpenSession(writer, tag) },
  {
    name: 'subscribe',
    wide: { fromIndex: index },
    write: (writer) =>
      writeSubscribe(writer, tag, { fromIndex: asIndex(index), creditBytes: 65_536 }),
  },
  { name: 'credit', write: (writer) => writeCredit(writer, tag, 65_536) },
  { name: 'status', write: (writer) => writeStatus(writer, tag, 'partition') },
  { name: 'operate', write: (writer) => writeOperate(writer, tag, { operation: 'compact' }) },
  {
    name: 'answer',
    wide: { index },
    write: (writer) => writeAnswer(writer, tag.request, asIndex(index), payload),
  },
  {
    name: 'error',
    write: (writer) => {
      const fields = { leaderHint: '10.0.0.2:26031' }
      writeError(writer, tag.request, new ClustorError('ERR_NOT_LEADER', 'not here', { fields }))
    },
  },
  {
    name: 'entry',
    wide: { index, term },
    write: (writer) =>
      writeEntry(writer, tag.request, { index: asIndex(index), term: asTerm(term), payload }),
  },
]

/** Makes the catalogue anew. */
export async function wireCatalog(): Promise<Catalog> {
  const vectors = await Promise.all(
    examples.map(async (example) => ({ ...example, bytes: await bytesOf(example) })),
  )
  return {
    'wire_catalog.json': {
      schema_version: 1,
      protocol: protocolVersions,
      body_bytes_max: bodyBytesMax,
      control_bytes_max: controlBytesMax,
      messages: Object.entries(frameTypes).map(([name, type]) => ({
        name,
        type: describeType(type),
      })),
      entry_kinds: entryKinds,
    },
    'wide_int_catalog.json': {
      schema_version: 1,
      encoding: 'unsigned, 8 bytes, little-endian, below 2^53',
      integers: vectors.flatMap(({ name, wide = {}, bytes }) =>
        Object.entries(wide).map(([field, value]) => ({
          message: name,
          field,
          offset: offsetOf(value, bytes),
        })),
      ),
    },
    'chunked_list_schema.json': {
      schema_version: 1,
      chunk_bytes_max: bodyBytesMax,
      rules: chunkedLists,
    },
    'wire_vectors.json': {
      schema_version: 1,
      vectors: vectors.map(({ name, bytes }) => ({ name, hex: bytes.toString('hex') })),
    },
  }
}

/** As it would leave through a socket, with the length before it. */
async function bytesOf({ write }: Example): Promise<Buffer> {
  const written: Buffer[] = []
  const writer = new FrameWriter({
    writableLength: 0,
    write: (bytes) => written.push(Buffer.from(bytes)) > 0,
    cork: () => undefined,
    uncork: () => undefined,
  })
  write(writer)
  while (writer.queuedBytes > 0) await new Promise((resolve) => setImmediate(resolve))
  return Buffer.concat(written)
}

/** Behind the length, as docs/reference/protocol.md counts. */
function offsetOf(value: number, bytes: Buffer): number {
  const wanted = Buffer.alloc(8)
  writeUint64(wanted, 0, value)
  return bytes.indexOf(wanted) - 4
}
