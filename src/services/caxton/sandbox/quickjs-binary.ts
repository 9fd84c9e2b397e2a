import { readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { readNumber, writeNumber } from './memory-limit.js'

const sections = { table: 4, global: 6, export: 7 }
const headBytes = 8
const tableExport = 'table'

/** The compiled build of QuickJS. */
export interface QuickJsBinary {
  readonly module: WebAssembly.Module
  /** Where its C stack ends and its heap begins. */
  readonly heapStart: number
}

/** Compiles QuickJS with its function table exported and one free slot in it. The bindings do not offer
 *  `JS_SetHostPromiseRejectionTracker`, and a C callback has to be an entry of that table. */
export async function compileQuickJs(): Promise<QuickJsBinary> {
  const file = createRequire(import.meta.url).resolve('@jitl/quickjs-wasmfile-release-sync/wasm')
  const code = await readFile(file)
  const parts: Uint8Array[] = [code.subarray(0, headBytes)]
  let heapStart = 0
  for (let offset = headBytes; offset < code.length;) {
    const id = code[offset] ?? 0
    const [contentBytes, start] = readNumber(code, offset + 1)
    offset = start + contentBytes
    let content: Buffer = code.subarray(start, offset)
    // The only global is the stack pointer: count, type, mutability, i32.const, value.
    if (id === sections.global) [heapStart] = readNumber(content, 4)
    if (id === sections.table) content = withFreeSlot(content)
    if (id === sections.export) content = withTableExport(content)
    parts.push(Buffer.from([id, ...writeNumber(content.length)]), content)
  }
  return { module: await WebAssembly.compile(Buffer.concat(parts)), heapStart }
}

/** The C signature of `JSHostPromiseRejectionTracker`; a `JSValue` has 64 bits. */
type Tracker = (context: number, promise: bigint, reason: bigint, isHandled: number) => void

/** (module (func (export "f") (import "h" "f") (param i32 i64 i64 i32 i32))) */
const trackerAdapter = Buffer.from(
  '0061736d0100000001090160057f7e7e7f7f000207010168016600000705010166' + '0000',
  'hex',
)

/** Puts a function into the free slot. @returns its C function pointer. */
export function addTracker({ exports }: WebAssembly.Instance, tracker: Tracker): number {
  const table = exports[tableExport] as WebAssembly.Table
  const adapter = new WebAssembly.Instance(new WebAssembly.Module(trackerAdapter), {
    h: { f: tracker },
  })
  table.set(table.length - 1, adapter.exports.f)
  return table.length - 1
}

/** The section holds a count, the element type, a flag for a maximum, and the initial size. */
function withFreeSlot(content: Buffer): Buffer {
  const [slots] = readNumber(content, 3)
  return Buffer.from([...content.subarray(0, 2), 0, ...writeNumber(slots + 1)])
}

function withTableExport(content: Buffer): Buffer {
  const [count, start] = readNumber(content, 0)
  const firstTable = [1, 0]
  const entry = [tableExport.length, ...Buffer.from(tableExport), ...firstTable]
  return Buffer.from([...writeNumber(count + 1), ...content.subarray(start), ...entry])
}
