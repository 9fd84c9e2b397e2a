// Checks a macOS addon without a Mac. The linker leaves every unknown symbol to be looked up at load time, so a missing
// function would otherwise show only there. The layout is that of <mach-o/loader.h> and <kern/cs_blobs.h>.

import { createHash } from 'node:crypto'
import { createRequire } from 'node:module'

const commandTypes = { symbols: 0x2, library: 0xc, signature: 0x1d }
const arm64 = 0x0100000c
const systemLibrary = '/usr/lib/libSystem.B.dylib'
const entryPoints = [
  '_napi_register_module_v1',
  '_node_api_module_get_api_version_v1',
  '_sqlite3_extension_init',
]
/** zig's linker exports its own two symbols, and the weak operators new and delete of libc++, which call malloc and free. */
const linkerExports = /^(__mh_dylib_header|___dso_handle|__Zn[wa]m\w*|__Zd[la]Pv\w*)$/

/**
 * What is wrong with the libraries, imports, exports and signature of an addon, one sentence each.
 * @param {Buffer} bytes a 64-bit Mach-O file
 * @returns {string[]}
 */
export function machOProblems(bytes) {
  const commands = loadCommands(bytes)
  const ofType = (/** @type {number} */ type) =>
    commands.filter((offset) => bytes.readUInt32LE(offset) === type)
  const libraries = ofType(commandTypes.library).map((offset) =>
    textAt(bytes, offset + bytes.readUInt32LE(offset + 8)),
  )
  const { exported, fromHost } = readSymbols(bytes, ofType(commandTypes.symbols)[0])
  const { v8 } = createRequire(import.meta.url)('node-api-headers').symbols
  const nodeApi = [...v8.js_native_api_symbols, ...v8.node_api_symbols].map((name) => `_${name}`)
  const [signature] = ofType(commandTypes.signature)
  // Apple silicon loads no code without a signature.
  const lacksSignature = bytes.readUInt32LE(4) === arm64 && !isSignedAdHoc(bytes, signature)
  return [
    ...without(libraries, [systemLibrary]).map((name) => `it needs the library ${name}`),
    ...without(fromHost, nodeApi).map((name) => `it imports ${name}, which is not in Node-API 8`),
    ...without(entryPoints, exported).map((name) => `it does not export ${name}`),
    ...without(exported, entryPoints)
      .filter((name) => !linkerExports.test(name))
      .map((name) => `it exports ${name}`),
    ...(lacksSignature ? ['it has no valid ad-hoc signature'] : []),
  ]
}

/**
 * @param {string[]} names
 * @param {string[]} others
 */
function without(names, others) {
  return names.filter((name) => !others.includes(name))
}

/** @param {Buffer} bytes @returns {number[]} their offsets */
function loadCommands(bytes) {
  const offsets = []
  for (let offset = 32; offsets.length < bytes.readUInt32LE(16);) {
    offsets.push(offset)
    offset += bytes.readUInt32LE(offset + 4)
  }
  return offsets
}

/**
 * @param {Buffer} bytes
 * @param {number} command the offset of LC_SYMTAB
 * @returns {{ exported: string[], fromHost: string[] }} `fromHost`: imports that are bound to no library
 */
function readSymbols(bytes, command) {
  const [table, count, texts] = [8, 12, 16].map((field) => bytes.readUInt32LE(command + field))
  const symbols = Array.from({ length: count }, (_, position) => {
    const row = table + position * 16
    const name = textAt(bytes, texts + bytes.readUInt32LE(row))
    return { name, type: bytes[row + 4], library: bytes[row + 7] }
  })
  const [externalInSection, externalUndefined, firstLibrary] = [0x0f, 0x01, 1]
  return {
    exported: symbols.filter(({ type }) => type === externalInSection).map(({ name }) => name),
    fromHost: symbols
      .filter(({ type, library }) => type === externalUndefined && library !== firstLibrary)
      .map(({ name }) => name),
  }
}

/**
 * Whether the code directory is marked ad hoc and has the SHA-256 of every page before the signature.
 * @param {Buffer} bytes
 * @param {number | undefined} command the offset of LC_CODE_SIGNATURE
 */
function isSignedAdHoc(bytes, command) {
  if (command === undefined) return false
  const start = bytes.readUInt32LE(command + 8)
  const directory = bytes.subarray(start + bytes.readUInt32BE(start + 16))
  const [magic, flags, hashes, pages, limit] = [0, 12, 16, 28, 32].map((field) =>
    directory.readUInt32BE(field),
  )
  const pageBytes = 2 ** directory[39]
  if (magic !== 0xfade0c02 || (flags & 0x2) === 0) return false
  if (limit !== start || pages !== Math.ceil(limit / pageBytes)) return false
  return Array.from({ length: pages }).every((_, page) => {
    const content = bytes.subarray(page * pageBytes, Math.min((page + 1) * pageBytes, limit))
    const stored = directory.subarray(hashes + page * 32, hashes + (page + 1) * 32)
    return createHash('sha256').update(content).digest().equals(stored)
  })
}

/**
 * @param {Buffer} bytes
 * @param {number} offset
 */
function textAt(bytes, offset) {
  return bytes.toString('latin1', offset, bytes.indexOf(0, offset))
}
