/** What a snapshot says of itself, and how it proves that: docs/reference/snapshot-format.md. */
import { createHash, sign, verify } from 'node:crypto'
import type { KeyObject } from 'node:crypto'

import canonicalize from 'canonicalize'

import { ClustorError } from '../base/errors.js'

/** One file of a snapshot. `digest` is that of the plain bytes. */
export interface ManifestChunk {
  readonly chunk_id: string
  readonly offset: number
  readonly len: number
  readonly digest: string
}

/** The published fields, under their published names. */
export interface ManifestBody {
  /** UUID version 7: it says when the snapshot was taken. */
  readonly manifest_id: string
  readonly version_id: number
  readonly producer_version: string
  readonly emit_version: number
  /** The last entry that the snapshot covers, and its term. */
  readonly base_index: number
  readonly base_term: number
  readonly snapshot_kind: 'Full'
  readonly delta_parent_manifest_id: null
  readonly delta_chain_length: 0
  readonly chunks: readonly ManifestChunk[]
  /** `name=value`: what this project adds. */
  readonly logical_markers: readonly string[]
  readonly encryption: { readonly dek_epoch: number; readonly iv_salt: string }
  readonly ap_pane_digest: null
  readonly dedup_shards: readonly never[]
  readonly commit_epoch_vector: readonly never[]
}

export interface SnapshotManifest extends ManifestBody {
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
