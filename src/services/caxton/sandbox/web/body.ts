import './url.js'
import { Headers } from 'headers-polyfill'
import { Blob, bytesOfBlob, streamOf } from './blob.js'
import { FormData, multipartOf } from './form-data.js'
import { concat, copyBytes } from './install.js'

/** Text stays text for as long as possible: encoding it is slow in an interpreter. */
type Content = string | Uint8Array<ArrayBuffer>
type Source = Content | ReadableStream<Uint8Array> | null

/** The methods of `Body` that are for `fetch`, and not for the agent. */
export const consume = Symbol('consume')
export const duplicate = Symbol('duplicate')

/** What `Request` and `Response` have in common. */
export class Body {
  readonly headers: Headers
  #source: Source
  #isUsed = false

  constructor(body: unknown, headers: HeadersInit | undefined) {
    const [source, type] = extract(body)
    this.#source = source
    this.headers = new Headers(headers)
    if (type !== '' && !this.headers.has('content-type')) this.headers.set('content-type', type)
  }

  get body(): ReadableStream<Uint8Array> | null {
    const source = this.#source
    if (source === null || source instanceof ReadableStream) return source
    return (this.#source = streamOf(bytesOf(source)))
  }

  get bodyUsed(): boolean {
    return this.#isUsed || (this.#source instanceof ReadableStream && this.#source.locked)
  }

  async text(): Promise<string> {
    const content = (await this[consume]()) ?? ''
    if (typeof content !== 'string') return new TextDecoder().decode(content)
    return content.startsWith('\ufeff') ? content.slice(1) : content
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text()) as unknown
  }

  async bytes(): Promise<Uint8Array<ArrayBuffer>> {
    return bytesOf((await this[consume]()) ?? '').slice()
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return (await this.bytes()).buffer
  }

  async blob(): Promise<Blob> {
    return new Blob([await this.bytes()], { type: this.headers.get('content-type') ?? '' })
  }

  async [consume](): Promise<Content | null> {
    const source = this.#unused()
    this.#isUsed = source !== null
    if (!(source instanceof ReadableStream)) return source
    const chunks: Uint8Array[] = []
    for await (const chunk of source as unknown as AsyncIterable<unknown>) {
      if (!(chunk instanceof Uint8Array)) throw new TypeError('a body stream must yield Uint8Array')
      chunks.push(chunk)
    }
    return concat(chunks)
  }

  [duplicate](): Source {
    const source = this.#unused()
    if (!(source instanceof ReadableStream)) return source
    const [own, other] = source.tee()
    this.#source = own
    return other
  }

  #unused(): Source {
    if (this.bodyUsed) throw new TypeError('the body has already been read')
    return this.#source
  }
}

const bytesOf = (content: Content): Uint8Array<ArrayBuffer> =>
  typeof content === 'string' ? new TextEncoder().encode(content) : content

/** @returns the body and its default content type. */
function extract(body: unknown): [Source, string] {
  if (body === undefined || body === null) return [null, '']
  if (body instanceof ReadableStream) return [body as ReadableStream<Uint8Array>, '']
  if (body instanceof FormData) return extract(multipartOf(body))
  if (body instanceof Blob) return [bytesOfBlob(body), body.type]
  if (body instanceof URLSearchParams)
    return [body.toString(), 'application/x-www-form-urlencoded;charset=UTF-8']
  const bytes = copyBytes(body)
  // eslint-disable-next-line @typescript-eslint/no-base-to-string -- The Fetch standard says so, and SDKs test for it.
  return bytes === null ? [String(body), 'text/plain;charset=UTF-8'] : [bytes, '']
}
