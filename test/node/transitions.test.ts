/** The rules of src/node/partitions/transitions.ts, over every state that any order of events reaches. */
import test from 'ava'

import { reopenable } from '../../src/apply/state-machine.js'
import { ClustorError } from '../../src/base/errors.js'
import { InvariantError } from '../../src/base/invariant.js'
import type { RunningPartition } from '../../src/node/partitions/running-partition.js'
import { next, runningOf } from '../../src/node/partitions/transitions.js'
import type {
  Action,
  Fault,
  PartitionEvent,
  PartitionState,
} from '../../src/node/partitions/transitions.js'
import { findingOf, recoveryOf } from '../../src/node/replicas/stop-causes.js'

const faults = (['ERR_IO', 'ERR_DISK_FULL', 'ERR_LOG_CORRUPT', 'ERR_KEY_WRONG'] as const).map(
  (code): Fault => {
    const error = new ClustorError(code, code)
    return { error, thrown: error, recovery: recoveryOf(error), finding: findingOf(error), atMs: 1 }
  },
)

const replicas = [true, false].map(
  (isReopenable) =>
    ({ isReopenable, machine: { [reopenable]: isReopenable } }) as unknown as RunningPartition,
)

const events: PartitionEvent[] = [
  ...(['program', 'node', 'cluster'] as const).map(
    (requester) => ({ kind: 'want', requester }) as const,
  ),
  ...(['fence', 'release'] as const).map((need) => ({ kind: 'awaits-peers', need }) as const),
  ...replicas.map((running) => ({ kind: 'opened', running }) as const),
  ...faults.map((fault) => ({ kind: 'failed', fault }) as const),
  ...(['cluster-found', 'peers-answered', 'retry-due', 'restart'] as const).map((kind) => ({
    kind,
  })),
  ...(['sleep', 'wake', 'close', 'closed'] as const).map((kind) => ({ kind })),
]

interface Edge {
  readonly from: PartitionState
  readonly event: PartitionEvent
  readonly to: PartitionState
  readonly actions: Action[]
}

function reachableEdges(): Edge[] {
  const keyOf = (state: PartitionState): string =>
    JSON.stringify(state, (_, value: unknown) => (value instanceof Error ? value.message : value))
  const first: PartitionState = { kind: 'absent', failure: null }
  const states = new Map<string, PartitionState>([[keyOf(first), first]])
  const edges: Edge[] = []
  for (const from of states.values()) {
    for (const event of events) {
      try {
        const [to, ...actions] = next(from, event)
        edges.push({ from, event, to, actions })
        if (!states.has(keyOf(to))) states.set(keyOf(to), to)
      } catch (error) {
        if (!(error instanceof InvariantError)) throw error
      }
    }
  }
  return edges
}

const edges = reachableEdges()
const describe = ({ from, event, to }: Edge): string => `${from.kind} + ${event.kind} = ${to.kind}`
const violations = (isWrong: (edge: Edge) => boolean): string[] =>
  edges.filter(isWrong).map(describe)

test('every state is reached, and can be closed', (t) => {
  t.is(new Set(edges.map(({ to }) => to.kind)).size, 9)
  const closable = new Set(
    edges.filter(({ event }) => event.kind === 'close').map(({ from }) => from),
  )
  t.true(edges.every(({ from }) => closable.has(from)))
  t.deepEqual(
    violations(
      ({ event, to }) => event.kind === 'close' && !['closing', 'absent'].includes(to.kind),
    ),
    [],
  )
})

test('a replica is never dropped, and no second attempt begins, without a stop', (t) => {
  const mayHaveFiles = ({ kind }: PartitionState): boolean =>
    !['absent', 'awaiting-cluster', 'asleep'].includes(kind)
  const isDropped = ({ from, to }: Edge): boolean =>
    from.kind !== 'closing' && runningOf(from) !== undefined && runningOf(to) === undefined

  t.deepEqual(
    violations(
      (edge) => isDropped(edge) && edge.actions.at(-1) !== 'stop' && edge.actions[0] !== 'stop',
    ),
    [],
  )
  t.deepEqual(
    violations(({ from, actions }) => mayHaveFiles(from) && actions[0] === 'open'),
    [],
  )
})

test('a closing partition never opens again', (t) => {
  t.deepEqual(
    violations(({ from, actions }) => from.kind === 'closing' && actions.length > 0),
    [],
  )
})

test('a partition waits for a retry exactly when its timer is set', (t) => {
  const enters = ({ from, to }: Edge): boolean => to.kind === 'retrying' && from !== to
  t.deepEqual(
    violations((edge) => enters(edge) !== edge.actions.includes('schedule-retry')),
    [],
  )
})

test('a fault that may pass is retried, except for a caller that gets the error and a machine that is not reopenable', (t) => {
  const isGivenUp = ({ from, event, to }: Edge): boolean => {
    if (event.kind !== 'failed' || to.kind === 'retrying') return false
    const { code } = event.fault.error
    if ('caller' in from && (from.caller === 'program' || from.caller === 'node')) return false
    if (code === 'ERR_IO') return runningOf(from)?.machine[reopenable] !== false
    return code === 'ERR_DISK_FULL'
  }

  t.deepEqual(violations(isGivenUp), [])
})
