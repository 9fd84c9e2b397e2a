import type { Answer, CodePart, Command, Format, StateChange, Turn } from './commands.js'
import type { Message, Performative } from './types.js'

/** Messages and turns are lists in the log and in the trace, because their keys would be half of the bytes and of the time.
 *  Fields may only be added at the end. */
export type PackedMessage = [
  id: string,
  performative: Performative,
  sender: string,
  receiver: string,
  content: unknown,
  conversation: string,
  inReplyTo: string | null,
  ask: boolean,
  rare?: Pick<Message, 'due' | 'caller' | 'waiting' | 'during' | 'timer' | 'alias'>,
]

export type PackedTurn = [
  kind: 'turn',
  at: number,
  agent: string,
  epoch: number,
  sequence: number,
  run: string | null,
  follows: string | null,
  message: string,
  node: string,
  tookMicros: number,
  state: readonly StateChange[],
  sends: PackedMessage[],
  error: string | null,
  format?: NonNullable<Format>,
  seed?: string | null,
  rare?: Pick<Turn, 'key' | 'forget' | 'cancels' | 'isFinal' | 'result' | 'startedAt' | 'timeZone'>,
]

type PackedCommand =
  Command | PackedTurn | [kind: 'send', at: number, messages: PackedMessage[], format?: Format]

const codeMark = 1
const codeHeadBytes = 1 + 32 + 4 + 4

/** An entry is a list of commands as JSON text, or a piece of code, which is binary and begins with the byte 1. */
export const encodeEntry = (commands: readonly string[]): Buffer =>
  Buffer.from(`[${commands.join(',')}]`)

export function writeCommand(command: Command): string {
  if (command.kind === 'turn') return JSON.stringify(packTurn(command))
  if (command.kind !== 'send') return JSON.stringify(command)
  const packed: PackedCommand = ['send', command.at, command.messages.map(packMessage)]
  if (command.format !== undefined) packed[3] = command.format
  return JSON.stringify(packed)
}

export const readCommand = (text: string): Command =>
  unpackCommand(JSON.parse(text) as PackedCommand)

export function encodeCode({ sha256, offset, totalBytes, bytes }: CodePart): Buffer {
  const head = Buffer.alloc(codeHeadBytes)
  head[0] = codeMark
  head.write(sha256, 1, 'hex')
  head.writeUInt32LE(offset, 33)
  head.writeUInt32LE(totalBytes, 37)
  return Buffer.concat([head, bytes])
}

export function decodeEntry(payload: Uint8Array): Command[] | CodePart {
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength)
  if (bytes[0] !== codeMark) {
    const entry = JSON.parse(bytes.toString()) as Command | PackedCommand[]
    return Array.isArray(entry) ? entry.map(unpackCommand) : [entry]
  }
  return {
    sha256: bytes.toString('hex', 1, 33),
    offset: bytes.readUInt32LE(33),
    totalBytes: bytes.readUInt32LE(37),
    bytes: Buffer.from(bytes.subarray(codeHeadBytes)),
  }
}

/** The two answers that nearly all commands get; they travel as 0 and 1. */
export const committed: Answer = { kind: 'turned', verdict: 'committed' }
export const accepted: Answer = { kind: 'sent', refused: [null] }

/** An entry is answered with a list: one answer for each of its commands. */
export const encodeAnswers = (answers: readonly Answer[]): Buffer =>
  Buffer.from(
    JSON.stringify(answers.map((each) => (each === committed ? 0 : each === accepted ? 1 : each))),
  )

export const decodeAnswers = (bytes: Uint8Array): Answer[] =>
  (JSON.parse(Buffer.from(bytes).toString()) as (Answer | 0 | 1)[]).map((each) =>
    each === 0 ? committed : each === 1 ? accepted : each,
  )

function unpackCommand(packed: PackedCommand): Command {
  if (!Array.isArray(packed)) return packed
  return packed[0] === 'turn'
    ? unpackTurn(packed)
    : { kind: 'send', at: packed[1], format: packed[3], messages: packed[2].map(unpackMessage) }
}

export function packMessage(message: Message): PackedMessage {
  const { due, caller, waiting, during, timer, alias } = message
  const packed: PackedMessage = [
    message.message_id,
    message.performative,
    message.sender,
    message.receiver,
    message.content,
    message.conversation_id,
    message.in_reply_to ?? null,
    message.ask === true,
  ]
  if ((due ?? caller ?? waiting ?? during ?? alias) !== undefined)
    packed[8] = { due, caller, waiting, during, timer, alias }
  return packed
}

export function unpackMessage(packed: PackedMessage): Message {
  const message = {
    message_id: packed[0],
    performative: packed[1],
    sender: packed[2],
    receiver: packed[3],
    content: packed[4],
    conversation_id: packed[5],
    in_reply_to: packed[6] ?? undefined,
    ask: packed[7] || undefined,
  }
  return packed[8] === undefined ? message : { ...message, ...packed[8] }
}

export function packTurn(turn: Turn): PackedTurn {
  const { format, seed = null, key, forget, cancels, isFinal, result, startedAt, timeZone } = turn
  const packed: PackedTurn = [
    'turn',
    turn.at,
    turn.agent,
    turn.epoch,
    turn.sequence,
    turn.run ?? null,
    turn.follows ?? null,
    turn.message,
    turn.node,
    Math.round(turn.tookMs * 1_000),
    turn.state,
    turn.sends.map(packMessage),
    turn.error ?? null,
  ]
  if (format === undefined) return packed
  packed.push(format, seed)
  if ((key ?? forget ?? cancels ?? isFinal ?? result ?? startedAt ?? timeZone) !== undefined)
    packed.push({ key, forget, cancels, isFinal, result, startedAt, timeZone })
  return packed
}

export const unpackTurn = (packed: PackedTurn): Turn => ({
  kind: 'turn',
  at: packed[1],
  agent: packed[2],
  epoch: packed[3],
  sequence: packed[4],
  run: packed[5] ?? undefined,
  follows: packed[6] ?? undefined,
  message: packed[7],
  node: packed[8],
  tookMs: packed[9] / 1_000,
  state: packed[10],
  sends: packed[11].map(unpackMessage),
  error: packed[12] ?? undefined,
  format: packed[13],
  seed: packed[14] ?? undefined,
  key: packed[15]?.key,
  forget: packed[15]?.forget,
  cancels: packed[15]?.cancels,
  isFinal: packed[15]?.isFinal,
  result: packed[15]?.result,
  startedAt: packed[15]?.startedAt,
  timeZone: packed[15]?.timeZone,
})
