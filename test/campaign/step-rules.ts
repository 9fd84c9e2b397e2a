/** The operations that a plan can contain: their variants, preconditions and effects. */

export const stepKinds = [
  'join',
  'replace',
  'remove',
  'drain',
  'readdress',
  'rezone',
  'create',
  'move',
  'freeze',
  'delete',
  'undelete',
  'expire-trash',
  'lose-disk',
  'lose-partition',
  'snapshot',
  'backup',
  'restore',
  'rollback',
  'force',
  'forget',
  'kill',
  'pause',
] as const
export type StepKind = (typeof stepKinds)[number]

/** What the planner knows about the cluster between two steps. */
export interface Shape {
  nodeCount: number
  readonly partitions: Map<string, { state: 'live' | 'deleted' | 'absent'; replicas: Replicas }>
}

export type Replicas = 1 | 3 | 'all'

interface StepRule {
  readonly variants?: readonly string[]
  /** How often it starts a run, relative to the others; 1 by default. */
  readonly weight?: number
  /** Operations that touch the same state. The next step is usually one of them. */
  readonly related: readonly StepKind[]
  /** Whether a kill or pause may accompany it. */
  readonly isDisturbable?: true
  /** A variant that stops other nodes itself, and therefore gets no kill or pause. */
  readonly undisturbedVariant?: string
  readonly isPossible?: (shape: Shape, partition: string) => boolean
  readonly apply?: (shape: Shape, partition: string, variant: string) => void
}

/** The partitions that exist before the first step. */
export const initialPartitions: Readonly<Record<string, Replicas>> = {
  default: 'all',
  orders: 1,
  stock: 3,
}

export function initialShape(nodeCount: number, existing = initialPartitions): Shape {
  const partitions: Shape['partitions'] = new Map([['extra', { state: 'absent', replicas: 1 }]])
  for (const [name, replicas] of Object.entries(existing)) {
    partitions.set(name, { state: 'live', replicas })
  }
  return { nodeCount, partitions }
}

const isLive = (shape: Shape, name: string): boolean => shape.partitions.get(name)?.state === 'live'
const replicasOf = (shape: Shape, name: string): Replicas => shape.partitions.get(name)!.replicas

/** Recovery procedures end with three nodes. */
function shrink(shape: Shape): void {
  shape.nodeCount = 3
}

export const stepRules: Readonly<Record<StepKind, StepRule>> = {
  join: {
    weight: 4,
    variants: ['direct', 'invited', 'node down'],
    undisturbedVariant: 'node down',
    related: ['remove', 'move', 'lose-disk', 'kill', 'rollback'],
    isDisturbable: true,
    isPossible: ({ nodeCount }) => nodeCount <= 3,
    apply: (shape) => (shape.nodeCount += 1),
  },
  replace: {
    variants: ['successor up', 'successor down'],
    related: ['undelete', 'move', 'lose-disk', 'kill', 'force'],
    isDisturbable: true,
  },
  remove: {
    weight: 2,
    variants: ['running', 'dead'],
    related: ['join', 'undelete', 'lose-disk', 'move'],
    isDisturbable: true,
    isPossible: ({ nodeCount }) => nodeCount >= 4,
    apply: (shape) => (shape.nodeCount -= 1),
  },
  drain: { related: ['remove', 'replace', 'kill', 'readdress', 'lose-disk'], isDisturbable: true },
  readdress: {
    variants: ['one node', 'one node', 'all nodes'],
    undisturbedVariant: 'all nodes',
    related: ['lose-disk', 'rezone', 'move', 'replace', 'kill'],
    isDisturbable: true,
  },
  rezone: { related: ['readdress', 'create', 'lose-partition', 'remove'], isDisturbable: true },
  create: {
    weight: 2,
    variants: ['1 replica', '3 replicas'],
    related: ['move', 'delete', 'rollback', 'restore', 'lose-partition'],
    isDisturbable: true,
    isPossible: (shape, name) => !isLive(shape, name),
    apply: ({ partitions }, name, variant) =>
      partitions.set(name, { state: 'live', replicas: variant === '1 replica' ? 1 : 3 }),
  },
  move: {
    weight: 5,
    related: ['move', 'expire-trash', 'expire-trash', 'lose-partition', 'lose-disk', 'rollback'],
    isDisturbable: true,
    isPossible: (shape, name) => {
      const replicas = replicasOf(shape, name)
      return isLive(shape, name) && replicas !== 'all' && replicas < shape.nodeCount
    },
  },
  freeze: {
    related: ['move', 'backup', 'restore', 'kill', 'delete', 'lose-disk'],
    isDisturbable: true,
    isPossible: isLive,
  },
  delete: {
    weight: 4,
    related: ['create', 'create', 'undelete', 'undelete', 'expire-trash', 'replace', 'lose-disk'],
    isDisturbable: true,
    isPossible: (shape, name) => isLive(shape, name) && name !== 'default',
    apply: ({ partitions }, name) => (partitions.get(name)!.state = 'deleted'),
  },
  undelete: {
    weight: 4,
    related: ['move', 'delete', 'rollback', 'lose-partition'],
    isDisturbable: true,
    isPossible: ({ partitions }, name) => partitions.get(name)?.state === 'deleted',
    apply: ({ partitions }, name) => (partitions.get(name)!.state = 'live'),
  },
  'expire-trash': { related: ['move', 'undelete'] },
  'lose-disk': {
    related: ['move', 'undelete', 'lose-disk', 'remove', 'forget'],
    isDisturbable: true,
  },
  'lose-partition': {
    variants: ['data', 'data', 'control'],
    related: ['forget', 'forget', 'move', 'lose-partition', 'remove'],
    isDisturbable: true,
  },
  snapshot: { related: ['lose-disk', 'move', 'rollback', 'restore', 'join'], isPossible: isLive },
  backup: {
    variants: ['same disk', 'new disk'],
    related: ['restore', 'rollback', 'backup'],
    isDisturbable: true,
    isPossible: isLive,
  },
  restore: {
    related: ['move', 'lose-disk', 'rollback', 'delete', 'join'],
    apply: (shape) => {
      shrink(shape)
      for (const each of shape.partitions.values()) {
        if (each.state === 'deleted') each.state = 'absent'
      }
    },
  },
  rollback: {
    related: ['forget', 'forget', 'move', 'remove', 'rollback', 'backup', 'lose-disk'],
    isPossible: isLive,
  },
  force: { related: ['forget', 'move', 'backup', 'rollback', 'lose-disk'], apply: shrink },
  forget: { related: ['kill', 'move', 'lose-disk'] },
  kill: { variants: ['one node', 'all nodes'], related: [] },
  pause: { related: [] },
}
