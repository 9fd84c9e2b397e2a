/** A script as it is stored. Code of earlier releases has no header, no polyfills, and does not get its values checked. */
export interface StoredScript {
  /** 0 without a header. Version 2 also refuses objects whose data JSON cannot see. Version 3 honours the deadlines of all calls. */
  readonly version: number
  /** Runs before the module. */
  readonly polyfills: string
  readonly source: string
  /** JSON; empty if the script has none. */
  readonly sourceMap: string
}

const header = /^\/\/ caxton script ([123]), polyfills: (\d+)\n/
const headerBytesMax = 64
/** The source map is a comment on the last line, so a node of an earlier release ignores it. */
const sourceMapMarker = '\n//# caxtonSourceMap='

export const appendSourceMap = (source: string, sourceMap: string): string =>
  sourceMap === '' ? source : source + sourceMapMarker + sourceMap

export function packScript(polyfills: string, source: string, version: 1 | 2 | 3): Buffer {
  return Buffer.from(
    `// caxton script ${version}, polyfills: ${polyfills.length}\n${polyfills}${source}`,
  )
}

export function unpackScript(code: Uint8Array): StoredScript {
  const text = Buffer.from(code.buffer, code.byteOffset, code.byteLength).toString()
  const [line, version, characters] = header.exec(text) ?? []
  if (line === undefined) return { version: 0, polyfills: '', ...splitSourceMap(text) }
  const end = line.length + Number(characters)
  return {
    version: Number(version),
    polyfills: text.slice(line.length, end),
    ...splitSourceMap(text.slice(end)),
  }
}

function splitSourceMap(text: string): Pick<StoredScript, 'source' | 'sourceMap'> {
  const start = text.lastIndexOf('\n')
  if (!text.startsWith(sourceMapMarker, start)) return { source: text, sourceMap: '' }
  return { source: text.slice(0, start), sourceMap: text.slice(start + sourceMapMarker.length) }
}

/** Reads only the header, so it is cheap for large code. */
export const scriptVersionOf = (code: Uint8Array): number =>
  unpackScript(code.subarray(0, headerBytesMax)).version
