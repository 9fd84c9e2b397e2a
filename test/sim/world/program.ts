/** What the nodes of a world run: `clustor start`, with the options that only a program can give. */
import { defineMachine, KeyValueMachine, memory, Node } from '../../../src/index.js'
import type { NodeOptions } from '../../../src/index.js'
import type { Machine } from './runtime/machine.js'
import { currentWorld } from './runtime/world.js'
import type { World } from './runtime/world.js'

/** On these machines a command changes the state differently, as faulty memory would. */
export const divergingMachines = new WeakSet<Machine>()

/** For a cluster that begins without a control plane: the version of the program that its nodes start with. */
export const programVersions = new WeakMap<World, 'without control' | 'adopting'>()

export const tally = defineMachine({
  initial: () => ({ ids: [] as number[], noise: 0 }),
  commands: {
    add(state, id: number) {
      if (divergingMachines.has(currentWorld()!.current.machine)) state.noise += 1
      return state.ids.push(id) - 1
    },
  },
  queries: { ids: (state) => state.ids },
})

/** The same with a storage: each id is emitted, and settled by a timer. Every third id cancels the timer of the one before it. */
export const timedTally = defineMachine({
  storage: memory(),
  initial: () => ({ ...tally.initial(), settled: [] as number[], cancelled: [] as number[] }),
  commands: {
    add(state, id: number, { schedule, cancel, emit, random }) {
      const last = state.ids.at(-1)
      if (id % 3 === 0 && last !== undefined && !state.settled.includes(last)) {
        cancel(String(last))
        state.cancelled.push(last)
      }
      schedule('settle', id, { afterMs: 3_000 * random(), key: String(id) })
      emit(id)
      return state.ids.push(id) - 1
    },
    settle: (state, id: number) => state.settled.push(id),
  },
  queries: {
    ids: (state) => state.ids,
    ended: (state) => [...state.settled, ...state.cancelled],
  },
})

/** Odd seeds run `timedTally`, and even ones the machine without a storage. */
export const drawsTimers = (): boolean => currentWorld()!.seed % 2 === 1

const openNode = Node.open.bind(Node)

Node.open = (async ({ machines, ...options }: NodeOptions): Promise<Node> => {
  const version = programVersions.get(currentWorld()!)
  if (version !== 'without control') {
    const adopt = version === 'adopting'
    return openNode({
      ...options,
      machines: { ...machines, tally: drawsTimers() ? timedTally : tally },
      ...(adopt && { adopt }),
    })
  }
  const node = await openNode(options)
  await node.openPartition('default', { stateMachine: () => new KeyValueMachine() })
  return node
}) as typeof Node.open
