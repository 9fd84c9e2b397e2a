/** Bytes that leave this machine, encrypted when there are keys: `CLSTRBK1`, data key epoch u32 (0: plain), salt of 16 bytes; then the
 *  bytes, or AES-256-GCM of them with its tag behind. With `CLSTRBK2` the name of the object follows the salt in the
 *  derivation of the key, so that it does not open as a part of another partition, line or time. */
import { randomBytes } from 'node:crypto'

import { ClustorError } from '../../base/errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { ChunkCipher } from '../chunk-cipher.js'
import { corrupt } from '../manifest.js'
import { chunkKey, snapshotKeys } from '../snapshot-keys.js'

const magic = Buffer.from('CLSTRBK1')
const boundMagic = Buffer.from('CLSTRBK2')
const headBytes = magic.length + 4 + 16

/** @param name null while an older version may have to read the object. */
export async function sealBytes(
  plain: Uint8Array,
  ring: KeyRing | undefined,
  name: string | null,
): Promise<Buffer> {
  const { activeDek } = await snapshotKeys(ring)
  const salt = randomBytes(16)
  const epoch = Buffer.alloc(4)
  epoch.writeUInt32LE(activeDek)
  const cipher = await cipherOf(ring, activeDek, salt, name ?? '')
  const isBound = name !== null && activeDek !== 0
  return Buffer.concat([isBound ? boundMagic : magic, epoch, salt, cipher.seal(0, plain)])
}

/** @throws ERR_SNAPSHOT_CORRUPT, ERR_KEY_UNKNOWN_EPOCH; ERR_SNAPSHOT_REFUSED for plain bytes where keys are in force. */
export async function openSealed(
  bytes: Buffer,
  ring: KeyRing | undefined,
  name: string,
): Promise<Uint8Array> {
  const form = bytes.subarray(0, magic.length)
  const isBound = form.equals(boundMagic)
  if (!(isBound || form.equals(magic)) || bytes.length < headBytes) {
    throw corrupt('it is malformed', {})
  }
  const epoch = bytes.readUInt32LE(magic.length)
  const { activeDek, trusted } = await snapshotKeys(ring)
  if (epoch === 0 && activeDek !== 0 && trusted !== null) {
    const message =
      'it is not encrypted, so anybody may have written it; a backup that was made without keys is read without them'
    throw new ClustorError('ERR_SNAPSHOT_REFUSED', message)
  }
  const salt = bytes.subarray(magic.length + 4, headBytes)
  const cipher = await cipherOf(ring, epoch, salt, isBound ? name : '')
  const plain = cipher.decrypt(0, bytes.subarray(headBytes))
  if (plain !== null) return plain
  throw corrupt(
    'authentication failed: it is corrupt, was renamed, or was encrypted with other keys',
    {},
  )
}

async function cipherOf(
  ring: KeyRing | undefined,
  dekEpoch: number,
  random: Buffer,
  name: string,
): Promise<ChunkCipher> {
  const salt = Buffer.concat([random, Buffer.from(name)])
  return new ChunkCipher(dekEpoch === 0 ? null : await chunkKey(ring, { dekEpoch, salt }))
}
