/** What a snapshot says of itself, and how it proves that: docs/reference/snapshot-format.md. */
import { createHash, sign, verify } from 'node:crypto'
import type { KeyObject } from 'node:crypto'

import canonicalize from 'canonicalize'

import { ClustorError } from '../base/errors.js'

/** One file of a snapshot. `digest` is that of the plain bytes. */
export interface ManifestChunk {
  /** The manifest's id and the chunk's position from 0, as in `ID-0000`. */
  readonly chunk_id: string
  /** The byte offset of the chunk in the snapshot's unencrypted data. */
  readonly offset: number
  /** The chunk's size in bytes, before encryption. */
  readonly len: number
  /** SHA-256 of the unencrypted bytes, in hexadecimal with the prefix `0x`. */
  readonly digest: string
}

/** The published fields, under their published names. */
export interface ManifestBody {
  /** UUID version 7: it says when the snapshot was taken. */
  readonly manifest_id: string
  /** A format version; clustor always writes 1. */
  readonly version_id: number
  /** The program that wrote the snapshot: always `clustor`, without a version number. */
  readonly producer_version: string
  /** The writer's format version; clustor always writes 1. */
  readonly emit_version: number
  /** The last entry that the snapshot covers. */
  readonly base_index: number
  /** The term of the entry at `base_index`. */
  readonly base_term: number
  /** Always `Full`: clustor writes no delta snapshots. */
  readonly snapshot_kind: 'Full'
  /** Always null, because a full snapshot has no parent. */
  readonly delta_parent_manifest_id: null
  /** Always 0, because a full snapshot depends on no other. */
  readonly delta_chain_length: 0
  /** The data files in order: the replica's own state first, then the state machine's. */
  readonly chunks: readonly ManifestChunk[]
  /** `name=value`: what this project adds. */
  readonly logical_markers: readonly string[]
  /** The data key's epoch (0 if unencrypted), and the salt for deriving the chunk key. */
  readonly encryption: { readonly dek_epoch: number; readonly iv_salt: string }
  /** Part of the published format; clustor always writes null. */
  readonly ap_pane_digest: null
  /** Part of the published format; clustor always leaves it empty. */
  readonly dedup_shards: readonly never[]
  /** Part of the published format; clustor always leaves it empty. */
  readonly commit_epoch_vector: readonly never[]
}

export interface SnapshotManifest extends ManifestBody {
  /** SHA-256 of the manifest's canonical JSON without this field and `signature`, as `0x…`. */
  readonly content_hash: string
  /** Ed25519, hexadecimal; null of a node without keys. */
  readonly signature: string | null
}

/** Hashes and signs. */
export function sealManifest(body: ManifestBody, signingKey: KeyObject | null): SnapshotManifest {
  const hashed = { ...body, content_hash: contentHashOf(body) }
  const signature = signingKey === null ? null : toHex(sign(null, signedBytes(hashed), signingKey))
  return { ...hashed, signature }
}

/** SHA-256 of the canonical JSON (RFC 8785) without hash and signature. */
export function contentHashOf(manifest: object): string {
  const bare = { ...manifest, content_hash: undefined, signature: undefined }
  return toHex(createHash('sha256').update(canonicalBytes(bare)).digest())
}

/** Whether one of the keys has signed the manifest, its hash included. */
export function isSigned(
  manifest: { readonly signature?: string | null },
  publicKeys: readonly KeyObject[],
): boolean {
  const { signature } = manifest
  if (typeof signature !== 'string' || !/^0x[0-9a-f]{128}$/.test(signature)) return false
  const bytes = Buffer.from(signature.slice(2), 'hex')
  return publicKeys.some((key) => verify(null, signedBytes(manifest), key, bytes))
}

/** Checks hash and signature, before anything else of a snapshot is believed.
 *  @param publicKeys null: this node has no keys, and signatures mean nothing to it.
 *  @throws ERR_SNAPSHOT_CORRUPT when the hash differs; ERR_SNAPSHOT_REFUSED when nobody who may has signed it. */
export function checkManifest(
  manifest: SnapshotManifest,
  publicKeys: readonly KeyObject[] | null,
): void {
  const { content_hash: told, manifest_id: id } = manifest
  if (contentHashOf(manifest) !== told) {
    throw corrupt(`the manifest of snapshot ${id} does not match its hash`, { id })
  }
  if (publicKeys === null || isSigned(manifest, publicKeys)) return
  const what = manifest.signature === null ? 'is not signed' : 'is signed with an unknown key'
  const message = `snapshot ${id} ${what}; this node accepts only snapshots signed with its keys`
  throw new ClustorError('ERR_SNAPSHOT_REFUSED', message, { fields: { id } })
}

/** The value of a marker; undefined when there is none. */
export function markerOf(
  { logical_markers: markers }: Pick<ManifestBody, 'logical_markers'>,
  name: string,
): string | undefined {
  return markers.find((marker) => marker.startsWith(`${name}=`))?.slice(name.length + 1)
}

/** When the snapshot was taken, milliseconds since 1970: the first 48 bits of its id. */
export const takenMsOf = ({ manifest_id: id }: Pick<ManifestBody, 'manifest_id'>): number =>
  Number.parseInt(id.replaceAll('-', '').slice(0, 12), 16)

/** Bytes of everything that the chunks hold, before encryption. */
export const bytesOf = ({ chunks }: Pick<ManifestBody, 'chunks'>): number => {
  const last = chunks.at(-1)
  return last === undefined ? 0 : last.offset + last.len
}

export const toHex = (bytes: Uint8Array): string => `0x${Buffer.from(bytes).toString('hex')}`

export const corrupt = (message: string, fields: Readonly<Record<string, unknown>>): ClustorError =>
  new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { fields })

const signedBytes = (manifest: object): Buffer =>
  canonicalBytes({ ...manifest, signature: undefined })

const canonicalBytes = (value: object): Buffer => Buffer.from(canonicalize(value) ?? '')
