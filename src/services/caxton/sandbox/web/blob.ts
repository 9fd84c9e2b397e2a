import './streams.js'
import { concat, copyBytes, install } from './install.js'

/** Parsers of event streams copy their buffer for each event, so one large chunk would take quadratic time. */
export const chunkBytes = 4096

const contents = new WeakMap<object, Uint8Array<ArrayBuffer>>()

export const bytesOfBlob = (blob: Blob): Uint8Array<ArrayBuffer> =>
  contents.get(blob) ?? new Uint8Array()

export function streamOf(bytes: Uint8Array): ReadableStream<Uint8Array> {
  let offset = 0
  return new ReadableStream({
    pull(controller) {
      if (offset >= bytes.length) controller.close()
      else controller.enqueue(bytes.slice(offset, (offset += chunkBytes)))
    },
  })
}

export class Blob {
  readonly type: string
  readonly size: number
  readonly [Symbol.toStringTag]: string = 'Blob'

  constructor(parts: Iterable<unknown> = [], { type = '' }: { type?: string } = {}) {
    const bytes = concat(
      Array.from(parts, (part) =>
        part instanceof Blob
          ? bytesOfBlob(part)
          : (copyBytes(part) ?? new TextEncoder().encode(String(part))),
      ),
    )
    contents.set(this, bytes)
    this.size = bytes.length
    this.type = /^[ -~]*$/.test(type) ? type.toLowerCase() : ''
  }

  slice(start?: number, end?: number, type = ''): Blob {
    return new Blob([bytesOfBlob(this).subarray(start, end)], { type })
  }

  stream(): ReadableStream<Uint8Array> {
    return streamOf(bytesOfBlob(this))
  }

  bytes(): Promise<Uint8Array> {
    return Promise.resolve(bytesOfBlob(this).slice())
  }

  arrayBuffer(): Promise<ArrayBuffer> {
    return Promise.resolve(bytesOfBlob(this).slice().buffer)
  }

  text(): Promise<string> {
    return Promise.resolve(new TextDecoder().decode(bytesOfBlob(this)))
  }
}

export class File extends Blob {
  readonly name: string
  readonly lastModified: number
  override readonly [Symbol.toStringTag] = 'File'

  constructor(parts: Iterable<unknown>, name: string, options: FilePropertyBag = {}) {
    super(parts, options)
    this.name = name
    this.lastModified = options.lastModified ?? Date.now()
  }
}

install({ Blob, File })
