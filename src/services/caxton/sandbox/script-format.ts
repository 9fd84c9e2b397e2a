/** A script as it is stored. Code of earlier releases has no header, no polyfills, and does not get its values checked. */
export interface StoredScript {
  readonly isStrict: boolean
  /** Runs before the module. */
  readonly polyfills: string
  readonly source: string
}

const header = /^\/\/ caxton script 1, polyfills: (\d+)\n/

export function packScript(polyfills: string, source: string): Buffer {
  return Buffer.from(`// caxton script 1, polyfills: ${polyfills.length}\n${polyfills}${source}`)
}

export function unpackScript(code: Uint8Array): StoredScript {
  const text = Buffer.from(code.buffer, code.byteOffset, code.byteLength).toString()
  const [line, characters] = header.exec(text) ?? []
  if (line === undefined) return { isStrict: false, polyfills: '', source: text }
  const end = line.length + Number(characters)
  return { isStrict: true, polyfills: text.slice(line.length, end), source: text.slice(end) }
}
