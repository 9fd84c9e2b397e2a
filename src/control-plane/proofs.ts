/** Durability proofs: `_control` remembers one committed entry of each partition, outside that partition's own logs. */
import { unchanged } from './control-outcome.js'
import type { ControlOutcome } from './control-outcome.js'
import type { ControlState, DurabilityProof } from './control-state.js'
import { readCount, readRecord, readWord } from './known-member.js'

/** A proof that is offered. */
export interface ProofNote extends DurabilityProof {
  /** See proofKey. */
  readonly key: string
  /** Index of the stored proof that the sender has found in its own log; 0 for none. */
  readonly follows: number
}

/** Tells apart partitions that had one name at different times. */
export const proofKey = ({
  name,
  created,
}: {
  readonly name: string
  readonly created: number
}): string => `${name}/${created}`

/** Stores the proofs that continue the stored ones, and answers with what is stored for each afterwards. The version stays: nothing
 *  that the nodes follow has changed. */
export function noteProofs(state: ControlState, notes: readonly ProofNote[]): ControlOutcome {
  const known = state.proofs ?? {}
  const proofs = notes.every(({ key }) => key in known) ? { ...known } : ofLiving(state)
  for (const note of notes) {
    const { key, epoch, index, digest } = note
    if (continues(note, proofs[key])) proofs[key] = { epoch, index, digest }
  }
  return unchanged(
    { ...state, proofs },
    notes.map(({ key }) => proofs[key]),
  )
}

/** A higher index alone proves nothing: a log that was put back grows again. Only a forced recovery may begin another history. */
function continues(note: ProofNote, stored: DurabilityProof | undefined): boolean {
  if (stored === undefined || note.epoch > stored.epoch) return true
  return note.epoch === stored.epoch && note.follows === stored.index && note.index > stored.index
}

/** Without the proofs of partitions that cannot come back. Those that a program opens itself are not listed in `_control`. */
function ofLiving({
  proofs = {},
  partitions,
  deleted,
}: ControlState): Record<string, DurabilityProof> {
  const living = new Set([...partitions, ...deleted].map(proofKey))
  return Object.fromEntries(
    Object.entries(proofs).filter(([key]) => living.has(key) || key.endsWith('/0')),
  )
}

/** @throws ERR_PROTOCOL */
export function readProof(value: unknown): DurabilityProof {
  const map = readRecord(value)
  return {
    epoch: readCount(map['epoch'], 'epoch'),
    index: readCount(map['index'], 'index'),
    digest: map['digest'] === null ? null : readWord(map, 'digest'),
  }
}

/** @throws ERR_PROTOCOL */
export function readProofNote(value: unknown): ProofNote {
  const map = readRecord(value)
  return {
    ...readProof(map),
    key: readWord(map, 'key'),
    follows: readCount(map['follows'], 'follows'),
  }
}
