/** Durability proofs: `_control` remembers one committed entry of each partition, outside that partition's own logs. */
import { unchanged } from './control-outcome.js'
import type { ControlOutcome } from './control-outcome.js'
import type { ControlState, DurabilityProof } from './control-state.js'
import { readCount, readRecord, readWord } from './known-member.js'
import { differenceOf, partitionIn } from './partition-index.js'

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

/** The proofs of a state, and what is known about which of them belong to a partition. */
interface Table {
  readonly proofs: Record<string, DurabilityProof>
  /** The lists at the last pruning. Every key is that of one of these, or else `unchecked`. */
  listed: Pick<ControlState, 'partitions' | 'deleted'>
  unchecked: string[]
}

const tables = new WeakMap<object, Table>()

/** Stores the proofs that continue the stored ones, and answers with what is stored for each afterwards. The version stays: nothing
 *  that the nodes follow has changed.
 *
 *  Unlike the rest of a state, the proofs change in place, because a copy takes as long as there are partitions. So the proofs of an
 *  earlier state must not be read. */
export function noteProofs(state: ControlState, notes: readonly ProofNote[]): ControlOutcome {
  const table = tableOf(state)
  const { proofs } = table
  if (notes.some(({ key }) => !(key in proofs))) prune(table, state)
  for (const note of notes) {
    const { key, epoch, index, digest } = note
    if (!(key in proofs)) table.unchecked.push(key)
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

function tableOf({ proofs = {} }: ControlState): Table {
  const table = tables.get(proofs) ?? {
    proofs: { ...proofs },
    listed: { partitions: [], deleted: [] },
    unchecked: Object.keys(proofs),
  }
  tables.set(table.proofs, table)
  return table
}

/** Drops the proofs of partitions that cannot come back. Those that a program opens itself are not listed in `_control`. */
function prune(table: Table, { partitions, deleted }: ControlState): void {
  const { proofs, listed, unchecked } = table
  const unlisted = [
    ...differenceOf(listed.partitions, partitions).removed,
    ...differenceOf(listed.deleted, deleted).removed,
  ]
  const absent = [...unchecked, ...unlisted.map(proofKey)].filter((key) => {
    const partition = partitionIn({ partitions }, key.slice(0, key.lastIndexOf('/')))
    return !key.endsWith('/0') && (partition === undefined || proofKey(partition) !== key)
  })
  const mayReturn = new Set(absent.length > 0 ? deleted.map(proofKey) : [])
  for (const key of absent) if (!mayReturn.has(key)) Reflect.deleteProperty(proofs, key)
  table.listed = { partitions, deleted }
  table.unchecked = []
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
