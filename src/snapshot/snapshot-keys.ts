/** What a key ring gives to snapshots. Nothing of it is a key of the ring itself: each purpose has its own, derived by HKDF. */
import { createPrivateKey, createPublicKey, createSecretKey, hkdfSync } from 'node:crypto'
import type { KeyObject } from 'node:crypto'

import { ClustorError } from '../base/errors.js'
import { withKeys } from '../wal/key-ring.js'
import type { KeyRing } from '../wal/key-ring.js'
import { isSigned } from './manifest.js'
import type { SnapshotManifest } from './manifest.js'

/** Who may sign here, and with what new snapshots are encrypted. */
export interface SnapshotKeys {
  /** Null: new snapshots are not signed. */
  readonly signing: KeyObject | null
  /** Null: unsigned snapshots are taken as well. */
  readonly trusted: readonly KeyObject[] | null
  /** 0: new snapshots are not encrypted. */
  readonly activeDek: number
}

const keyBytes = 32
/** What stands before the 32 bytes of an Ed25519 private key in PKCS #8 (RFC 8410). */
const ed25519Head = Buffer.from('302e020100300506032b657004220420', 'hex')

/** @throws ERR_CLOSED, ERR_KEY_PROVIDER_FAILED. */
export function snapshotKeys(ring: KeyRing | undefined): Promise<SnapshotKeys> {
  return withKeys(ring, (keys) => {
    if (keys === null) return Promise.resolve({ signing: null, trusted: null, activeDek: 0 })
    const { dekEpochs, macEpochs, bytes, activeDek, activeMac, allowPlain } = keys
    const signers = new Map<number, KeyObject>()
    for (const [at, epoch] of macEpochs.entries()) {
      signers.set(epoch, signerOf(keyAt(bytes, dekEpochs.length + at)))
    }
    const trusted = [...signers.values()].map((key) => createPublicKey(key))
    return Promise.resolve({
      signing: signers.get(activeMac) ?? null,
      trusted: allowPlain || activeMac === 0 ? null : trusted,
      activeDek,
    })
  })
}

/** The epoch of the MAC key that has signed a manifest; 0 if the ring has none that did. @throws as `snapshotKeys`. */
export function signingEpochOf(ring: KeyRing, manifest: SnapshotManifest): Promise<number> {
  return withKeys(ring, (keys) => {
    const epoch = keys?.macEpochs.findLast((_, at) => {
      const signer = signerOf(keyAt(keys.bytes, keys.dekEpochs.length + at))
      return isSigned(manifest, [createPublicKey(signer)])
    })
    return Promise.resolve(epoch ?? 0)
  })
}

/** The key of one snapshot's chunks. @throws ERR_KEY_UNKNOWN_EPOCH; as `snapshotKeys`. */
export function chunkKey(
  ring: KeyRing | undefined,
  { dekEpoch, salt }: { readonly dekEpoch: number; readonly salt: Buffer },
): Promise<KeyObject> {
  return withKeys(ring, (keys) => {
    const at = keys?.dekEpochs.indexOf(dekEpoch) ?? -1
    if (keys !== null && at >= 0) {
      return Promise.resolve(createSecretKey(derive(keyAt(keys.bytes, at), salt, 'snapshot-chunk')))
    }
    const message = `the data are encrypted under data key epoch ${dekEpoch}: name a key file that holds it (keysFile, --keys)`
    throw new ClustorError('ERR_KEY_UNKNOWN_EPOCH', message, { fields: { epoch: dekEpoch } })
  })
}

function signerOf(macKey: Uint8Array): KeyObject {
  const seed = derive(macKey, Buffer.alloc(0), 'snapshot-manifest')
  const key = Buffer.concat([ed25519Head, seed])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}

const keyAt = (bytes: Uint8Array, position: number): Uint8Array =>
  bytes.subarray(position * keyBytes, (position + 1) * keyBytes)

const derive = (key: Uint8Array, salt: Buffer, purpose: string): Buffer =>
  Buffer.from(hkdfSync('sha256', key, salt, `clustor ${purpose} v1`, keyBytes))
