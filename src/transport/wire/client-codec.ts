/** Requests of clients and their answers: docs/reference/client-protocol.md. */
import { placeRange } from '../../base/bytes.js'
import { ClustorError } from '../../base/errors.js'
import { checkedHistory } from '../../base/history.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex, Term } from '../../base/ids.js'
import { writeUint32, writeUint64 } from '../../base/integers.js'
import type { Consistency, Operation, RequestStamp, SubscriptionEntry } from './client-service.js'
import { decodeControl, decodePlain, encodeError, encodePlain, readText } from './control-codec.js'
import type { FrameWriter } from './frame-writer.js'
import { frameHeadBytes, frameTypes } from './frame-types.js'
import { assertBodyBytes, assertBodyBytesMin, readPosition } from './integers.js'

/** Type, flags, channel and request id. */
export const requestHeadBytes = 8
const stampBytes = 24
/** What a proposal adds to its payload at most. */
export const proposalHeadBytesMax = requestHeadBytes + stampBytes
/** What an answer adds to its payload. */
export const answerHeadBytes = 16
const entryHeadBytes = 24
const sessionFlag = 1
const localFlag = 1
const statusFlags = { partition: 0, node: 1, leader: 2 } as const
/** What an entry takes off a subscription's credit besides its payload. */
export const entryCreditBytes = entryHeadBytes

/** Names a request on its connection. */
export interface RequestTag {
  readonly channel: number
  readonly request: number
}

function beginRequest(
  writer: FrameWriter,
  { type, flags, tag }: { type: number; flags: number; tag: RequestTag },
  headBytes: number,
  blockBytes = 0,
): number {
  const offset = writer.begin(headBytes, headBytes + blockBytes)
  const bytes = writer.buffer
  bytes[offset] = type
  bytes[offset + 1] = flags
  bytes.writeUInt16LE(tag.channel, offset + 2)
  writeUint32(bytes, offset + 4, tag.request)
  return offset + requestHeadBytes
}

/** What a channel leads to: the name of a partition; behind a slash the kind of machine that it must run, if that matters; behind another
 *  one the tenant whose proposals go there, if any. */
export type ChannelTarget = string

/** The target of somebody who speaks the language of one kind of machine. */
export const machineTarget = (partition: string, machine: string): ChannelTarget =>
  `${partition}/${machine}`

/** The same target for the proposals of a tenant. */
export const tenantTarget = (target: ChannelTarget, tenant: string): ChannelTarget =>
  target.includes('/') ? `${target}/${tenant}` : `${target}//${tenant}`

/** The same target for requests of somebody who knows where the partition was at a routing epoch. */
export function epochTarget(target: ChannelTarget, routingEpoch: number): ChannelTarget {
  const [name = '', machine = '', tenant = ''] = target.split('/')
  return [name, machine, tenant, routingEpoch].join('/')
}

/** The same target for requests that are valid in one history only. Apply it last. */
export function historyTarget(target: ChannelTarget, history: PartitionHistory): ChannelTarget {
  const [name = '', machine = '', tenant = '', routingEpoch = ''] = target.split('/')
  const text = encodeURIComponent(JSON.stringify(history))
  return [name, machine, tenant, routingEpoch, text].join('/')
}

/** A history as the payload of a response. */
export const encodeHistory = (history: PartitionHistory): Buffer => encodePlain(history)

/** @returns null for an empty payload: the node does not tell. @throws ERR_PROTOCOL */
export const decodeHistory = (payload: Uint8Array): PartitionHistory | null =>
  payload.length === 0 ? null : readHistory(decodePlain(Buffer.from(payload)))

/** A history in a control map. @throws ERR_PROTOCOL */
export function readHistory(value: unknown): PartitionHistory {
  try {
    return Object.freeze(checkedHistory(value))
  } catch (cause) {
    throw new ClustorError('ERR_PROTOCOL', 'a history lacks clusterId, created or epoch', { cause })
  }
}

export function writeOpenChannel(
  writer: FrameWriter,
  channel: number,
  target: ChannelTarget,
): void {
  const [name, machine = '', tenant = '', routingEpoch = '', history = ''] = target.split('/')
  const map = encodePlain({
    name,
    ...(machine === '' ? {} : { machine }),
    ...(tenant === '' ? {} : { tenant }),
    ...(routingEpoch === '' ? {} : { routingEpoch: Number(routingEpoch) }),
    ...(history === '' ? {} : { history: JSON.parse(decodeURIComponent(history)) as unknown }),
  })
  const offset = writer.begin(frameHeadBytes, frameHeadBytes + map.length)
  writer.buffer.writeUInt16LE(frameTypes.openChannel, offset)
  writer.buffer.writeUInt16LE(channel, offset + 2)
  writer.block(map)
}

/** The payload must not change until it is sent. */
export function writePropose(
  writer: FrameWriter,
  tag: RequestTag,
  stamp: RequestStamp | null,
  payload: Uint8Array,
): void {
  const type = frameTypes.propose
  if (stamp === null) {
    beginRequest(writer, { type, flags: 0, tag }, requestHeadBytes, payload.length)
  } else {
    const offset = writer.begin(proposalHeadBytesMax, proposalHeadBytesMax + payload.length)
    const bytes = writer.buffer
    writeUint32(bytes, offset, type | (sessionFlag << 8) | (tag.channel << 16))
    writeUint32(bytes, offset + 4, tag.request)
    writeUint64(bytes, offset + 8, stamp.session)
    writeUint64(bytes, offset + 16, stamp.sequence)
    writeUint64(bytes, offset + 24, stamp.acknowledgedSequence)
  }
  writer.block(payload)
}

export function writeQuery(
  writer: FrameWriter,
  tag: RequestTag,
  consistency: Consistency,
  request: Uint8Array,
): void {
  const flags = consistency === 'local' ? localFlag : 0
  const type = frameTypes.query
  beginRequest(writer, { type, flags, tag }, requestHeadBytes, request.length)
  writer.block(request)
}

export function writeOpenSession(writer: FrameWriter, tag: RequestTag): void {
  beginRequest(writer, { type: frameTypes.openSession, flags: 0, tag }, requestHeadBytes)
}

export function writeSubscribe(
  writer: FrameWriter,
  tag: RequestTag,
  {
    fromIndex,
    creditBytes,
    wantsProgress = false,
  }: { fromIndex: LogIndex; creditBytes: number; wantsProgress?: boolean },
): void {
  const head = { type: frameTypes.subscribe, flags: Number(wantsProgress), tag }
  const offset = beginRequest(writer, head, requestHeadBytes + 12)
  writeUint64(writer.buffer, offset, fromIndex)
  writer.buffer.writeUInt32LE(creditBytes, offset + 8)
}

export function writeCredit(writer: FrameWriter, tag: RequestTag, creditBytes: number): void {
  const head = { type: frameTypes.credit, flags: 0, tag }
  const offset = beginRequest(writer, head, requestHeadBytes + 4)
  writer.buffer.writeUInt32LE(creditBytes, offset)
}

export function writeCancel(writer: FrameWriter, tag: RequestTag): void {
  beginRequest(writer, { type: frameTypes.cancel, flags: 0, tag }, requestHeadBytes)
}

/** Asks for the status of the node, or of the channel's partition: on this node, or on its leader only. */
export function writeStatus(
  writer: FrameWriter,
  tag: RequestTag,
  of: keyof typeof statusFlags,
): void {
  const flags = statusFlags[of]
  beginRequest(writer, { type: frameTypes.status, flags, tag }, requestHeadBytes)
}

/** Asks the node to do something with the channel's partition, here and for itself, or with the cluster. */
export function writeOperate(
  writer: FrameWriter,
  tag: RequestTag,
  operation: Operation,
  on: 'cluster' | 'partition' = 'partition',
): void {
  const map = encodePlain(operation)
  const flags = on === 'cluster' ? 1 : 0
  beginRequest(writer, { type: frameTypes.operate, flags, tag }, requestHeadBytes, map.length)
  writer.block(map)
}

/** @throws ERR_PROTOCOL */
export function readOperate(body: Buffer): Operation {
  const map = decodeControl(body, requestHeadBytes, isAboutNode(body) ? undefined : body.length)
  return { ...map, operation: readText(map, 'operation') }
}

/** What every request and every answer names. @throws ERR_PROTOCOL for a body that is too short for it. */
export function readTag(body: Buffer): RequestTag {
  assertBodyBytesMin(body, requestHeadBytes)
  return { channel: body.readUInt16LE(2), request: body.readUInt32LE(4) }
}

/** The stamp of a proposal; null outside a session. @throws ERR_PROTOCOL */
export function readStamp(body: Buffer): RequestStamp | null {
  if (body[1] !== sessionFlag) return null
  assertBodyBytesMin(body, proposalHeadBytesMax)
  return {
    session: readPosition(body, 8) as LogIndex,
    sequence: readPosition(body, 16),
    acknowledgedSequence: readPosition(body, 24),
  }
}

export const readConsistency = (body: Buffer): Consistency =>
  body[1] === localFlag ? 'local' : 'linearizable'

/** @throws ERR_PROTOCOL */
export function readSubscribe(body: Buffer): { fromIndex: LogIndex; creditBytes: number } {
  assertBodyBytes(body, requestHeadBytes + 12)
  return { fromIndex: readPosition(body, 8) as LogIndex, creditBytes: body.readUInt32LE(16) }
}

/** @throws ERR_PROTOCOL */
export function readCredit(body: Buffer): number {
  assertBodyBytes(body, requestHeadBytes + 4)
  return body.readUInt32LE(requestHeadBytes)
}

/** Whether a subscription asks for progress notices. */
export const asksForProgress = (body: Buffer): boolean => body[1] === 1

/** Whether a request for status or an operation is about the node, not about a partition. */
export const isAboutNode = (body: Buffer): boolean => body[1] === 1

/** Whether a request for status is for the leader of the partition only. */
export const isForLeader = (body: Buffer): boolean => body[1] === statusFlags.leader

function beginAnswer(
  writer: FrameWriter,
  { type, request }: { type: number; request: number },
  headBytes: number,
  blockBytes: number,
): number {
  const offset = writer.begin(headBytes, headBytes + blockBytes)
  const bytes = writer.buffer
  writeUint32(bytes, offset, type)
  writeUint32(bytes, offset + 4, request)
  return offset + requestHeadBytes
}

export function writeAnswer(
  writer: FrameWriter,
  request: number,
  index: LogIndex,
  payload: Uint8Array,
): void {
  const head = { type: frameTypes.answer, request }
  const offset = beginAnswer(writer, head, answerHeadBytes, payload.length)
  writeUint64(writer.buffer, offset, index)
  writer.block(payload)
}

/** `writeAnswer` with a copy of the short payload `bytes[start, end)`. */
export function writeAnswerRange(
  writer: FrameWriter,
  request: number,
  index: LogIndex,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  const bodyBytes = answerHeadBytes + end - start
  const offset = writer.begin(bodyBytes, bodyBytes)
  const { buffer } = writer
  writeUint32(buffer, offset, frameTypes.answer)
  writeUint32(buffer, offset + 4, request)
  writeUint64(buffer, offset + requestHeadBytes, index)
  placeRange(buffer, offset + answerHeadBytes, bytes, start, end)
}

/** Refusals for overload come by the thousand, and share their error. It is held weakly, because its stack holds its replica. */
const encodedErrors = new WeakMap<object, Buffer>()

export function writeError(writer: FrameWriter, request: number, error: unknown): void {
  const isObject = typeof error === 'object' && error !== null
  const map = (isObject ? encodedErrors.get(error) : undefined) ?? encodeError(error)
  if (isObject) encodedErrors.set(error, map)
  beginAnswer(writer, { type: frameTypes.error, request }, requestHeadBytes, map.length)
  writer.block(map)
}

export function writeEntry(
  writer: FrameWriter,
  request: number,
  { index, term, payload }: SubscriptionEntry,
): void {
  const head = { type: frameTypes.entry, request }
  const offset = beginAnswer(writer, head, entryHeadBytes, payload.length)
  writeUint64(writer.buffer, offset, index)
  writeUint64(writer.buffer, offset + 8, term)
  writer.block(payload)
}

/** The index of an entry frame that holds the history of the entries after it. No entry has this index. */
export const historyNoticeIndex = 0 as LogIndex

/** Only for clients that have announced `histories`. */
export function writeHistoryNotice(
  writer: FrameWriter,
  request: number,
  history: PartitionHistory,
): void {
  writeEntry(writer, request, {
    index: historyNoticeIndex,
    term: 0 as Term,
    payload: encodeHistory(history),
  })
}

/** @throws ERR_PROTOCOL */
export function readEntry(body: Buffer): SubscriptionEntry {
  assertBodyBytesMin(body, entryHeadBytes)
  return {
    index: readPosition(body, 8) as LogIndex,
    term: readPosition(body, 16) as Term,
    payload: body.subarray(entryHeadBytes),
  }
}
