// A second reader of the log, written from docs/reference/wal-*.md. It shares no code with the addon.
import { createDecipheriv, createHash, createHmac } from 'node:crypto'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { DurableLog, KeyRing } from '../../src/log.js'
import { crc32c } from '../support/crc32c.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const dek = Buffer.alloc(32, 1)
const mac = Buffer.alloc(32, 2)
const pageBytes = 4096

test('the format pages suffice to decrypt a sealed segment and verify its trailer and ledger', async (t) => {
  const directory = temporaryDirectory(t)
  const keys = KeyRing.fromBytes({ activeDek: 1, activeMac: 1, dek: { 1: dek }, mac: { 1: mac } })
  const { log } = await DurableLog.open({
    directory,
    keys,
    segmentBytes: 65_536,
    payloadBytesMax: 1024,
  })
  const written = Array.from({ length: 20 }, (_, at) => `entry ${at + 1}`)
  for (const text of written) await log.append(Buffer.from(text))
  await log.close()
  const read = (name: string): Buffer => readFileSync(path.join(directory, 'wal', name))
  const sealed = read('segment-0000000001.log')

  const payloads = [sealed, read('segment-0000000002.log')].flatMap((segment) =>
    blocksOf(t, segment).flatMap((block) => payloadsOf(t, decrypt(segment, block))),
  )

  t.deepEqual(payloads, written)
  t.deepEqual(sealed.subarray(-pageBytes).subarray(62, 94), macOf(sealed, blocksOf(t, sealed)))
  t.is(provenIndex(read('durability.log')), written.length)
})

function blocksOf(t: ExecutionContext, segment: Buffer): Buffer[] {
  t.is(segment.toString('ascii', 0, 8), 'CLSTRSEG')
  t.true(endsWithCrc(segment.subarray(0, pageBytes)))
  const alignment = segment.readUInt32LE(20)
  const blocks: Buffer[] = []
  let checksum = segment.readUInt32LE(56)
  let offset = pageBytes
  while (segment.toString('ascii', offset, offset + 4) === 'CBLK') {
    const block = segment.subarray(offset, offset + 100 + segment.readUInt32LE(offset + 64))
    t.true(endsWithCrc(block.subarray(0, 96)))
    t.is(block.readUInt32LE(68), checksum)
    checksum = blockChecksum(block.subarray(0, -4))
    t.is(block.readUInt32LE(block.length - 4), checksum)
    blocks.push(block)
    offset += Math.ceil(block.length / alignment) * alignment
  }
  return blocks
}

function blockChecksum(bytes: Buffer): number {
  const padded = Buffer.concat([bytes], Math.ceil(bytes.length / 16) * 16)
  const lanes = Buffer.alloc(16)
  for (let lane = 0; lane < 4; lane++) {
    lanes.writeUInt32LE(crc32c(padded.filter((_, at) => (at >> 2) % 4 === lane)), 4 * lane)
  }
  return crc32c(lanes)
}

function decrypt(segment: Buffer, block: Buffer): Buffer {
  const epoch = segment.subarray(60, 64)
  const key = hmac(dek, 'clustor-block-key-v1', epoch, block.subarray(72, 88))
  const numbers = [epoch, block.subarray(8, 16), block.subarray(24, 32)]
  const bigEndian = numbers.map((bytes) => Buffer.from(bytes).reverse())
  const iv = sha256(...bigEndian, Buffer.from('WAL-Block-IV v1')).subarray(0, 12)
  const cipher = createDecipheriv('aes-256-gcm', key, iv)
  cipher.setAAD(Buffer.concat([Buffer.of(1), segment.subarray(0, 369), block.subarray(0, 96)]))
  cipher.setAuthTag(block.subarray(-20, -4))
  return Buffer.concat([cipher.update(block.subarray(96, -20)), cipher.final()])
}

function payloadsOf(t: ExecutionContext, frames: Buffer): string[] {
  if (frames.length === 0) return []
  const bodyEnd = 12 + frames.readUInt32LE(4)
  t.true(endsWithCrc(frames.subarray(0, bodyEnd + 4)))
  const rest = payloadsOf(t, frames.subarray(bodyEnd + frames.readUInt32LE(8)))
  const isStateRecord = frames.readUInt16LE(2) === 1
  return isStateRecord ? rest : [frames.toString('utf8', 12 + 17, bodyEnd), ...rest]
}

function macOf(segment: Buffer, blocks: readonly Buffer[]): Buffer {
  const covered = blocks.flatMap((block) => [block.subarray(0, 96), block.subarray(-20)])
  const digest = sha256(segment.subarray(0, pageBytes), ...covered)
  return hmac(mac, 'segment-mac-v2', segment.subarray(-pageBytes).subarray(2, 62), digest)
}

function provenIndex(ledger: Buffer): number {
  let index = 0
  for (let offset = 0; offset + 37 <= ledger.length; offset += 37) {
    if (ledger[offset + 24] !== 0x13 || !endsWithCrc(ledger.subarray(offset, offset + 37))) continue
    index = Number(ledger.readBigUInt64LE(offset + 8))
  }
  return index
}

const endsWithCrc = (bytes: Buffer): boolean =>
  crc32c(bytes.subarray(0, -4)) === bytes.readUInt32LE(bytes.length - 4)

const sha256 = (...parts: Buffer[]): Buffer =>
  createHash('sha256').update(Buffer.concat(parts)).digest()

const hmac = (key: Buffer, label: string, ...parts: Buffer[]): Buffer =>
  createHmac('sha256', key).update(label).update(Buffer.concat(parts)).digest()
