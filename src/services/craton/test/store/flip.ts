import { createHash } from 'node:crypto'
import { closeSync, openSync, readSync, writeSync } from 'node:fs'

/** Changes one bit of a file in place, so that a process that has it open sees the change. */
export function flipBit(file: string, offset: number, bit = 1): void {
  const descriptor = openSync(file, 'r+')
  const byte = Buffer.alloc(1)
  readSync(descriptor, byte, 0, 1, offset)
  writeSync(descriptor, Buffer.of(byte.readUInt8() ^ (1 << bit)), 0, 1, offset)
  closeSync(descriptor)
}

export const seed = process.env['SEED'] ?? '1'

/** @returns a source of whole numbers below a bound, which depend only on the seed. */
export function seededNumbers(): (bound: number) => number {
  let count = 0
  return (bound) =>
    createHash('sha256').update(`${seed}/${count++}`).digest().readUInt32LE() % bound
}
