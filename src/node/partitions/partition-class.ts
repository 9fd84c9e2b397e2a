import type { StateMachine } from '../../apply/state-machine.js'
import { Replica } from '../../replica/replica.js'
import type { Partition as PartitionHandle } from '../../replica/replica.js'
import { PendingPartition } from './pending-partition.js'

/** This node's part in one partition, from `Node.openPartition` or `Node.whenOpen`. */
export type Partition<Machine extends StateMachine = StateMachine> = PartitionHandle<Machine>

/** For `instanceof`, which holds for every handle that a Node returns. Programs do not construct one. */
export const Partition: abstract new (...none: never) => Partition =
  class extends PendingPartition {
    static override [Symbol.hasInstance](value: unknown): boolean {
      return value instanceof Replica || value instanceof PendingPartition
    }
  }
