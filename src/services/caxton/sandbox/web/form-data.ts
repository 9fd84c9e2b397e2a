import { Blob, File } from './blob.js'
import { install } from './install.js'

type Entry = [name: string, value: string | File]

export class FormData {
  readonly [Symbol.toStringTag] = 'FormData'
  #entries: Entry[] = []

  append(name: string, value: unknown, fileName?: string): void {
    this.#entries.push(entryOf(name, value, fileName))
  }

  set(name: string, value: unknown, fileName?: string): void {
    const first = this.#entries.findIndex(([each]) => each === name)
    this.delete(name)
    this.#entries.splice(first === -1 ? Infinity : first, 0, entryOf(name, value, fileName))
  }

  delete(name: string): void {
    this.#entries = this.#entries.filter(([each]) => each !== name)
  }

  get(name: string): Entry[1] | null {
    return this.getAll(name)[0] ?? null
  }

  getAll(name: string): Entry[1][] {
    return this.#entries.filter(([each]) => each === name).map(([, value]) => value)
  }

  has(name: string): boolean {
    return this.get(name) !== null
  }

  forEach(visit: (value: Entry[1], name: string, form: FormData) => void): void {
    for (const [name, value] of this) visit(value, name, this)
  }

  keys(): Iterable<string> {
    return this.#entries.map(([name]) => name).values()
  }

  values(): Iterable<Entry[1]> {
    return this.#entries.map(([, value]) => value).values()
  }

  entries(): IterableIterator<Entry> {
    return this.#entries.map((entry): Entry => [...entry]).values()
  }

  [Symbol.iterator](): IterableIterator<Entry> {
    return this.entries()
  }
}

function entryOf(name: string, value: unknown, fileName?: string): Entry {
  if (!(value instanceof Blob)) return [name, String(value)]
  if (value instanceof File && fileName === undefined) return [name, value]
  return [name, new File([value], fileName ?? 'blob', { type: value.type })]
}

/** RFC 7578. The boundary comes from the turn's generator, so a rerun sends the same bytes. */
export function multipartOf(form: FormData): Blob {
  const boundary = `----caxton${[0, 1].map(() => Math.random().toString(36).slice(2)).join('')}`
  const quoted = (text: string): string => `"${text.replace(/["\r\n]/g, encodeURIComponent)}"`
  const parts = [...form].flatMap(([name, value]) => {
    const head = `--${boundary}\r\nContent-Disposition: form-data; name=${quoted(name)}`
    if (typeof value === 'string')
      return [`${head}\r\n\r\n${value.replace(/\r?\n|\r/g, '\r\n')}\r\n`]
    const type = value.type === '' ? 'application/octet-stream' : value.type
    return [
      `${head}; filename=${quoted(value.name)}\r\nContent-Type: ${type}\r\n\r\n`,
      value,
      '\r\n',
    ]
  })
  return new Blob([...parts, `--${boundary}--\r\n`], {
    type: `multipart/form-data; boundary=${boundary}`,
  })
}

install({ FormData })
