import type { Call } from '../../sandbox/protocol.js'
import type { World } from './world.js'

/** The agents of a scenario, what its clients send them, and what must hold in the end. */
export interface Workload {
  readonly agents: readonly string[]
  /** The sizes of mailboxes to try. */
  readonly mailboxes: readonly number[]
  /** Stands for the worker pool of one node. */
  newPool(delay: () => Promise<void>): object
  /** The receiver, id and conversation of a client's numbered message. */
  addressOf(client: string, number: number): object
  /** Stands for the hosts that agents call. */
  fetch(call: Extract<Call, { op: 'fetch' }>, key: string): unknown
  /** @returns how often the hard cases came up. @throws when a promise is broken. */
  check(clients: readonly string[], numbers: readonly number[]): Record<string, number>
}

export type NewWorkload = (world: World) => Workload
