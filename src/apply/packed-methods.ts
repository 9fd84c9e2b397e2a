/** The forms of `apply` and `admit` that work in place. They belong to the methods, not to the machine: a subclass or wrapper that
 *  replaces a method has none, so its own method is called. */
import { ClustorError } from '../base/errors.js'
import { lendJoined } from '../os/lent-bytes.js'
import type { Ownership } from '../os/lent-bytes.js'
import { BatchPlan } from './batch-plan.js'
import type { PackedEntries, PackedResults } from './packed-batch.js'
import { borrowsPayloads } from './state-machine.js'
import type { CommittedBatch, StateMachine, StateRoom } from './state-machine.js'

/** Adds one result for each entry, in order. It must not keep either argument. */
export type PackedApply<Machine = StateMachine> = (
  machine: Machine,
  entries: PackedEntries,
  results: PackedResults,
) => void

/** True only if `admit` would accept `bytes[start, end)`. Otherwise `admit` decides. */
export type PackedAdmit = (
  bytes: Uint8Array,
  start: number,
  end: number,
  room: StateRoom,
) => boolean

const applyForms = new WeakMap<object, PackedApply>()
const admitForms = new WeakMap<object, PackedAdmit>()

/** The methods for snapshots that keep no chunk, and give none out twice. */
const chunkMethods = new WeakSet<object>()

type ChunkMethod = 'snapshot' | 'restore'

const methodOf = (machine: StateMachine, name: 'apply' | 'admit' | ChunkMethod): object =>
  Reflect.get(machine, name) as object

export function definePackedMethods<Machine extends StateMachine>(
  prototype: Machine,
  forms: { readonly apply: PackedApply<Machine>; readonly admit: PackedAdmit },
): void {
  applyForms.set(methodOf(prototype, 'apply'), forms.apply as PackedApply)
  admitForms.set(methodOf(prototype, 'admit'), forms.admit)
}

export const packedApplyOf = (machine: StateMachine): PackedApply | undefined =>
  applyForms.get(methodOf(machine, 'apply'))

export const packedAdmitOf = (machine: StateMachine): PackedAdmit | undefined =>
  admitForms.get(methodOf(machine, 'admit'))

/** Whether a method keeps no view of its payloads, so that they may be lent (os/lent-bytes.ts). */
export const borrows = (machine: StateMachine, method: 'apply' | 'admit'): boolean =>
  machine[borrowsPayloads] === true ||
  (method === 'apply' ? applyForms : admitForms).has(methodOf(machine, method))

/** Declares that `restore` may get lent chunks, or that those of `snapshot` may be freed once they are copied. */
export function defineChunkMethods(prototype: StateMachine, names: readonly ChunkMethod[]): void {
  for (const name of names) chunkMethods.add(methodOf(prototype, name))
}

export const chunkOwnershipOf = (machine: StateMachine, name: ChunkMethod): Ownership =>
  chunkMethods.has(methodOf(machine, name)) ? 'borrow' : 'keep'

/** `StateMachine.apply` in terms of its packed form. */
export function applyAsPacked(
  batch: CommittedBatch,
  apply: (entries: PackedEntries, results: PackedResults) => void,
): Uint8Array[] {
  const plan = BatchPlan.begin(lendJoined(batch.map(({ payload }) => payload)), batch.length)
  const { entries, packedResults: results } = plan
  let end = 0
  for (const { index, term, payload } of batch)
    entries.add(index, term, end, (end += payload.length))
  apply(entries, results)
  const copies = batch.map((_, position) => results.at(position))
  plan.end()
  return copies
}

/** Thrown by a packed `apply` that cannot go on for now. It is called again with the same entries, and the results so far. */
export class ApplyDeferred extends ClustorError {}

/** The same for a wait that is no fault. */
export class ApplyPaused extends Error {
  readonly until: Promise<void>

  constructor(until: Promise<void>) {
    super('the state machine is waiting for work on a thread')
    this.until = until
  }
}
