/** Bytes that leave this machine, encrypted when there are keys: `CLSTRBK1`, data key epoch u32 (0: plain), salt of 16 bytes; then the
 *  bytes, or AES-256-GCM of them with its tag behind. */
import { randomBytes } from 'node:crypto'

import { ClustorError } from '../../base/errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { ChunkCipher } from '../chunk-cipher.js'
import { corrupt } from '../manifest.js'
import { chunkKey, snapshotKeys } from '../snapshot-keys.js'

const magic = Buffer.from('CLSTRBK1')
const headBytes = magic.length + 4 + 16

export async function sealBytes(plain: Uint8Array, ring: KeyRing | undefined): Promise<Buffer> {
  const { activeDek } = await snapshotKeys(ring)
  const salt = randomBytes(16)
  const epoch = Buffer.alloc(4)
  epoch.writeUInt32LE(activeDek)
  return Buffer.concat([magic, epoch, salt, (await cipherOf(ring, activeDek, salt)).seal(0, plain)])
}

/** @throws ERR_SNAPSHOT_CORRUPT, ERR_KEY_UNKNOWN_EPOCH; ERR_SNAPSHOT_REFUSED for plain bytes where keys are in force. */
export async function openSealed(bytes: Buffer, ring: KeyRing | undefined): Promise<Uint8Array> {
  if (!bytes.subarray(0, magic.length).equals(magic) || bytes.length < headBytes) {
    throw corrupt('it does not have its form', {})
  }
  const epoch = bytes.readUInt32LE(magic.length)
  const { activeDek, trusted } = await snapshotKeys(ring)
  if (epoch === 0 && activeDek !== 0 && trusted !== null) {
    const message =
      'it is not encrypted, so anybody may have written it; a backup that was made without keys is read without them'
    throw new ClustorError('ERR_SNAPSHOT_REFUSED', message)
  }
  const salt = bytes.subarray(magic.length + 4, headBytes)
  const plain = (await cipherOf(ring, epoch, salt)).decrypt(0, bytes.subarray(headBytes))
  if (plain !== null) return plain
  throw corrupt('it does not verify: it is damaged, or these are not its keys', {})
}

async function cipherOf(
  ring: KeyRing | undefined,
  dekEpoch: number,
  salt: Buffer,
): Promise<ChunkCipher> {
  return new ChunkCipher(dekEpoch === 0 ? null : await chunkKey(ring, { dekEpoch, salt }))
}
