/** From the bytes of a file to UTF-8. */
import { Readable, pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { ClustorError, messageOf } from '../../base/errors.js'
import { FileError, quote } from './records.js'

export type Chunks = AsyncIterable<Buffer>

/** UTF-32 comes first, because its little-endian mark starts like that of UTF-16. */
const byteOrderMarks = [
  ['fffe0000', 'utf-32le'],
  ['0000feff', 'utf-32be'],
  ['fffe', 'utf-16le'],
  ['feff', 'utf-16be'],
  ['efbbbf', 'utf-8'],
] as const

const unreadable = [
  [/^504b0304/, 'a ZIP archive or a spreadsheet; unpack it, or export it as CSV'],
  [/^d0cf11e0/, 'a spreadsheet; export it as CSV'],
  [/^(28b52ffd|fd377a58|425a683.314159)/, 'compressed, but not with gzip; unpack it'],
  [/^([2-7].00){2}/, 'UTF-16 without a byte order mark; pass --encoding utf-16le'],
  [/^(00[2-7].){2}/, 'UTF-16 without a byte order mark; pass --encoding utf-16be'],
] as const

/** Unpacks gzip, drops a byte order mark and converts to UTF-8. UTF-8 passes unchanged and unchecked. What another encoding cannot
 *  decode becomes invalid UTF-8, so that the check of each record finds it and can name its line.
 *  @throws FileError for a file that is not text; ERR_INVALID_ARGUMENT for an unknown encoding. */
export async function* decode(source: Chunks, encoding: string | undefined): Chunks {
  let { head, chunks } = await peek(source, hasSignature)
  if (signatureOf(head).startsWith('1f8b08'))
    ({ head, chunks } = await peek(gunzip(chunks), hasSignature))
  const signature = signatureOf(head)
  const [mark = '', name = encoding] =
    byteOrderMarks.find(([hex]) => signature.startsWith(hex)) ?? []
  if (name === undefined) {
    const [, kind] = unreadable.find(([pattern]) => pattern.test(signature)) ?? []
    if (kind !== undefined) throw new FileError(`the file seems to be ${kind}`)
  }
  const text = withoutFirstBytes(chunks, mark.length / 2)
  yield* name === undefined || /^utf-?8$/i.test(name) ? text : transcode(text, name)
}

/** Reads until `isEnough` or the end. `chunks` is the whole input again, the head included. */
export async function peek(
  source: Chunks,
  isEnough: (head: Buffer) => boolean,
): Promise<{ head: Buffer; chunks: Chunks }> {
  const iterator = source[Symbol.asyncIterator]()
  const read: Buffer[] = []
  let head = Buffer.alloc(0)
  while (!isEnough(head)) {
    const next = await iterator.next()
    if (next.done === true) break
    read.push(next.value)
    head = Buffer.concat([head, next.value])
  }
  async function* replay(): Chunks {
    yield* read.splice(0)
    yield* { [Symbol.asyncIterator]: () => iterator }
  }
  return { head, chunks: replay() }
}

/** A pipe may pause after a short first line. */
const hasSignature = (head: Buffer): boolean => head.length >= 8 || head.includes(10)
const signatureOf = (head: Buffer): string => head.toString('hex', 0, 8)

async function* gunzip(chunks: Chunks): Chunks {
  const source = Readable.from(chunks, { objectMode: false })
  try {
    // The pipeline passes an error of the source on to the stream that is read here.
    yield* pipeline(source, createGunzip({ chunkSize: 64 * 1024 }), () => undefined)
  } catch (error) {
    if ((error as { code?: string }).code?.startsWith('Z_') !== true) throw error
    throw new FileError(`the gzip data is truncated or damaged (${messageOf(error)})`)
  }
}

async function* withoutFirstBytes(chunks: Chunks, count: number): Chunks {
  let left = count
  for await (const chunk of chunks) {
    yield chunk.subarray(left)
    left = Math.max(0, left - chunk.length)
  }
}

async function* transcode(chunks: Chunks, encoding: string): Chunks {
  const { default: iconv } = await import('iconv-lite')
  const unknown = `unknown encoding ${quote(encoding)}; examples are windows-1252, utf-16le and shift_jis`
  if (!iconv.encodingExists(encoding)) throw new ClustorError('ERR_INVALID_ARGUMENT', unknown)
  const decoder = iconv.getDecoder(encoding)
  const isUtf16 = /^utf-?16/i.test(encoding)
  // iconv-lite passes a lone surrogate of UTF-16 through, and marks bad bytes of other encodings with U+FFFD.
  const undecodable = isUtf16 ? /\p{Surrogate}/u : /[\p{Surrogate}\ufffd]/u
  let bytes = 0
  let held = ''
  for await (const chunk of chunks) {
    bytes += chunk.length
    const text = held + decoder.write(chunk)
    held = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : ''
    yield toUtf8(text.slice(0, text.length - held.length), undecodable)
  }
  yield toUtf8(held + (decoder.end() ?? ''), undecodable)
  if (isUtf16 && bytes % 2 === 1) yield invalidByte
}

const invalidByte = Buffer.of(0xff)

function toUtf8(text: string, undecodable: RegExp): Buffer {
  const parts = text.split(undecodable).flatMap((part) => [invalidByte, Buffer.from(part)])
  return Buffer.concat(parts.slice(1))
}
