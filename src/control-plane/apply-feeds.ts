/** The rules for warm-ups, barriers, cutovers and chosen voters. */
import { accept, refuse, unchanged } from './control-outcome.js'
import type { ControlOutcome } from './control-outcome.js'
import type { ControlState } from './control-state.js'
import { emptyFeeds } from './feeds.js'
import type {
  Barrier,
  BarrierStatus,
  Cutover,
  FeedChange,
  FeedState,
  RaisedBarrier,
  WarmupRecord,
} from './feeds.js'
import { membersOf, votersMax } from './wanted-members.js'

type BarrierName = Pick<Barrier, 'id' | 'bundle'>

/** Records go with their barriers, so this bounds both. */
const barriersMax = 256

export const feedsOf = ({ feeds }: ControlState): FeedState => feeds ?? emptyFeeds

export function applyFeedChange(
  state: ControlState,
  change: FeedChange,
  atMs: number,
): ControlOutcome {
  switch (change.what) {
    case 'warmup': {
      const stamp = { node: change.node, updatedAtMs: atMs }
      return noteWarmups(
        state,
        change.warmups.map((each) => ({ ...each, ...stamp })),
      )
    }
    case 'raise':
      return raise(state, change.barrier)
    case 'pass':
      return pass(state, change, atMs)
    case 'withdraw':
      return withdraw(state, change)
    case 'finish':
      return barrierOf(state, change)?.isPassed === true ? remove(state, change) : unchanged(state)
    case 'url':
      return withFeeds(state, { urls: { ...feedsOf(state).urls, [change.node]: change.url } })
    case 'cutover':
      return cutOver(state, change.cutover)
    case 'voters':
      return chooseVoters(state, [...new Set(change.nodes)])
  }
}

/** What the records say about a barrier at a moment. After its deadline it is expired, however warm its partitions are. */
export function judgeBarrier(
  state: ControlState,
  { isPassed, ...barrier }: RaisedBarrier,
  nowMs: number,
): BarrierStatus {
  if (isPassed) return { ...barrier, state: 'Passed', missing: [] }
  const missing = barrier.partitions.filter((name) => !isWarm(state, barrier, name, nowMs)).sort()
  if (nowMs > barrier.deadlineMs) return { ...barrier, state: 'Expired', missing }
  return { ...barrier, state: missing.length === 0 ? 'Ready' : 'Pending', missing }
}

/** Every replica that reports is ready, and they are a majority: a node that is down holds nobody back. */
function isWarm(state: ControlState, barrier: Barrier, name: string, nowMs: number): boolean {
  const { bundle, threshold, windowMs } = barrier
  const partition = state.partitions.find((each) => each.name === name)
  if (partition === undefined) return false
  const members = membersOf(state, partition).map(({ node }) => node)
  const records = feedsOf(state)
    .warmups.filter((each) => each.partition === name && each.bundle === bundle)
    .filter(({ node }) => members.includes(node))
    .filter(({ updatedAtMs }) => windowMs === 0 || nowMs - updatedAtMs <= windowMs)
  const { voters } = feedsOf(state)
  // Nodes that lost their vote, such as those that a forced recovery left behind, may never report again.
  const count =
    partition.replicas === null && voters.length > 0
      ? Math.min(voters.length, members.length)
      : members.length
  return (
    records.length > count / 2 &&
    records.every((each) => each.state === 'Ready' && each.readyRatio >= threshold)
  )
}

function noteWarmups(state: ControlState, records: readonly WarmupRecord[]): ControlOutcome {
  const { barriers, warmups } = feedsOf(state)
  const stray = records.find((record) => !isAwaited(record, barriers))
  if (stray !== undefined) {
    const message = `no barrier waits for ${stray.bundle} in ${stray.partition}: raise one first`
    return refuse(state, 'ERR_NOT_FOUND', message)
  }
  const keyOf = (each: WarmupRecord): string => `${each.node}/${each.partition}/${each.bundle}`
  const newest = new Map([...warmups, ...records].map((each) => [keyOf(each), each]))
  return withFeeds(state, { warmups: [...newest.values()] })
}

function raise(state: ControlState, barrier: Barrier): ControlOutcome {
  const { barriers } = feedsOf(state)
  const known = barriers.find(({ id }) => id === barrier.id)
  if (known?.isPassed === true) {
    return known.bundle === barrier.bundle ? unchanged(state) : decided(state, known)
  }
  const unknown = barrier.partitions.find(
    (name) => !state.partitions.some((each) => each.name === name),
  )
  if (unknown !== undefined) {
    return refuse(state, 'ERR_INVALID_ARGUMENT', `there is no partition ${unknown}`)
  }
  const others = barriers.filter((each) => each !== known)
  if (others.length >= barriersMax) {
    return refuse(state, 'ERR_BARRIER', `there are ${barriersMax} barriers: withdraw one first`)
  }
  return withBarriers(state, [...others, { ...barrier, isPassed: false }])
}

function pass(state: ControlState, name: BarrierName, atMs: number): ControlOutcome {
  const known = barrierOf(state, name)
  if (known === undefined) {
    return refuse(state, 'ERR_NOT_FOUND', `no barrier ${name.id} waits for ${name.bundle}`)
  }
  const { state: verdict, missing } = judgeBarrier(state, known, atMs)
  if (verdict === 'Expired') {
    return refuse(state, 'ERR_BARRIER', `barrier ${known.id} has expired: raise it again`)
  }
  if (verdict === 'Pending') {
    const message = `${known.bundle} is not warm in ${missing.join(', ')}: /warmup says how far it is`
    return refuse(state, 'ERR_BARRIER', message)
  }
  const passed = { ...known, isPassed: true }
  return withBarriers(
    state,
    feedsOf(state).barriers.map((each) => (each === known ? passed : each)),
  )
}

function withdraw(state: ControlState, name: BarrierName): ControlOutcome {
  const known = barrierOf(state, name)
  if (known === undefined) return unchanged(state)
  return known.isPassed ? decided(state, known) : remove(state, name)
}

const remove = (state: ControlState, { id }: BarrierName): ControlOutcome =>
  withBarriers(
    state,
    feedsOf(state).barriers.filter((each) => each.id !== id),
  )

/** Every routing epoch rises, so that whoever routes by what was before is refused. */
function cutOver(state: ControlState, cutover: Cutover): ControlOutcome {
  const feeds = feedsOf(state)
  const { epoch, routes } = feeds.cutover
  if (cutover.epoch === epoch && cutover.routes.join() === routes.join()) return unchanged(state)
  if (cutover.epoch <= epoch) {
    const message = `the cluster is at epoch ${epoch}: a cutover needs a higher one than that`
    return refuse(state, 'ERR_FENCE_EPOCH', message)
  }
  const partitions = state.partitions.map((each) => ({
    ...each,
    routingEpoch: Math.max(each.routingEpoch + 1, cutover.epoch),
  }))
  return accept(state, { partitions, feeds: { ...feeds, cutover } })
}

function chooseVoters(state: ControlState, voters: readonly string[]): ControlOutcome {
  const names = state.nodes.filter((each) => each.state !== 'leaving').map(({ node }) => node)
  const unknown = voters.find((name) => !names.includes(name))
  if (unknown !== undefined) {
    const message = `the cluster has no node ${unknown}; it has ${names.join(', ')}`
    return refuse(state, 'ERR_NODE_UNKNOWN', message)
  }
  if (voters.length > votersMax) {
    const message = `at most ${votersMax} nodes vote, not ${voters.length}`
    return refuse(state, 'ERR_MEMBERSHIP_REFUSED', message)
  }
  return accept(state, { feeds: { ...feedsOf(state), voters } })
}

const decided = (state: ControlState, { bundle }: Barrier): ControlOutcome =>
  refuse(state, 'ERR_BARRIER', `${bundle} is being activated: wait until every partition has it`)

const barrierOf = (state: ControlState, { id, bundle }: BarrierName): RaisedBarrier | undefined =>
  feedsOf(state).barriers.find((each) => each.id === id && each.bundle === bundle)

const isAwaited = ({ bundle, partition }: WarmupRecord, barriers: readonly Barrier[]): boolean =>
  barriers.some((each) => each.bundle === bundle && each.partitions.includes(partition))

function withBarriers(state: ControlState, barriers: readonly RaisedBarrier[]): ControlOutcome {
  const warmups = feedsOf(state).warmups.filter((record) => isAwaited(record, barriers))
  return withFeeds(state, { barriers, warmups })
}

/** The version stays: every node writes each new one to its disk, and none of this is needed before `_control` is open. */
const withFeeds = (state: ControlState, changes: Partial<FeedState>): ControlOutcome => ({
  state: { ...state, feeds: { ...feedsOf(state), ...changes } },
  result: { ok: true, value: null },
})
