import type { LogIndex } from '../../base/ids.js'
import type { CallOptions } from '../../transport/wire/call-options.js'

export interface ReadOptions extends CallOptions {
  /** Whether a follower or learner may answer, having asked its leader; false by default. */
  readonly anywhere?: boolean | undefined
  /** As `anywhere`, and the read waits through an election instead of failing with ERR_NOT_LEADER. */
  readonly forward?: boolean | undefined
  /** `quorum`: this read waits for no durability proof, whatever the option of that name says. */
  readonly readGate?: 'quorum' | undefined
}

/** What a read saw. */
export interface LocalRead<Value> {
  /** What the read function returned. */
  readonly value: Value
  /** The state is that after this entry. */
  readonly appliedIndex: LogIndex
}

/** Holds the answer of a read back until the state that it saw may be shown. The index is fixed by then, so writes cannot starve it. */
export type ReadGate = <Value>(
  read: Promise<LocalRead<Value>>,
  options: CallOptions,
) => Promise<Value>

/** A query that also tells which state it saw. */
export const withIndex =
  <Machine, Value>(query: (machine: Machine, appliedIndex: LogIndex) => Value) =>
  async (machine: Machine, appliedIndex: LogIndex): Promise<LocalRead<Awaited<Value>>> => ({
    value: await query(machine, appliedIndex),
    appliedIndex,
  })
