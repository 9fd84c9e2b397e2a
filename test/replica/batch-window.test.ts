import test from 'ava'

import { SeededRandom } from '../../src/base/random.js'
import { BatchWindow, batchesMin } from '../../src/replica/proposals/batch-window.js'
import { TimedCluster } from '../raft/support/timed-cluster.js'
import { SimulatedCluster } from '../cluster/simulated-cluster.js'

type Window = Pick<BatchWindow, 'isFull' | 'started' | 'committed'>

const adaptive = (): BatchWindow => new BatchWindow({ batchesMax: 256, bytesMax: Infinity })

/** A window of one size. */
function fixed(size: number): Window {
  let count = 0
  return {
    get isFull() {
      return count >= size
    },
    started: () => (count += 1),
    committed: () => (count -= 1),
  }
}

/** How the way is, and what comes along it. */
interface Load {
  readonly oneWayUs: number
  readonly proposalsPerSecond: number
  /** Nothing is measured before. */
  readonly warmUs: number
}

const measuredUs = 300_000
/** A disk writes as many batches a second as it can take, whatever they hold: 10,000. */
const writeUs = (): number => 100

/** Three cores, of which the first leads; proposals come at random times, whether or not earlier ones are committed.
 *  @returns the delay from proposal to commit that 99 of 100 do not exceed, microseconds. */
function delayUs(window: Window, { oneWayUs, proposalsPerSecond, warmUs }: Load): number {
  const cluster = new TimedCluster(3, { oneWayUs: () => oneWayUs, writeUs })
  cluster.act(1, ({ core }) => {
    core.campaign()
  })
  cluster.run(200_000)
  const startUs = cluster.nowUs
  const random = new SeededRandom(1)
  const batches: { readonly lastIndex: number; readonly proposedUs: readonly number[] }[] = []
  const delaysUs: number[] = []
  let waitingUs: number[] = []
  const settle = (): void => {
    const { commitIndex } = cluster.replica(1).core.status()
    for (let oldest = batches[0]; oldest && oldest.lastIndex <= commitIndex; oldest = batches[0]) {
      batches.shift()
      window.committed(cluster.nowUs / 1_000)
      const measured = oldest.proposedUs.filter((atUs) => atUs > startUs + warmUs)
      delaysUs.push(...measured.map((atUs) => cluster.nowUs - atUs))
    }
  }
  const propose = (): void => {
    if (waitingUs.length === 0 || window.isFull) return
    const proposedUs = waitingUs
    waitingUs = []
    window.started(cluster.nowUs / 1_000, proposedUs.length * 100)
    cluster.act(1, (replica) => {
      const result = replica.propose(...proposedUs.map(() => 100))
      if (result.kind === 'accepted') batches.push({ lastIndex: result.lastIndex, proposedUs })
    })
  }
  const arrive = (): void => {
    waitingUs.push(cluster.nowUs)
    const pauseUs = (-Math.log(1 - random.nextUint32() / 2 ** 32) * 1e6) / proposalsPerSecond
    cluster.at(cluster.nowUs + pauseUs, arrive)
  }
  cluster.at(startUs, arrive)
  const isOver = (): boolean => {
    settle()
    propose()
    return false
  }
  cluster.runUntil(isOver, { withinUs: warmUs + measuredUs })
  delaysUs.sort((a, b) => a - b)
  return delaysUs[Math.floor(delaysUs.length * 0.99)] ?? Infinity
}

const near = { oneWayUs: 100, warmUs: 100_000 }
const far = { oneWayUs: 15_000, warmUs: 200_000 }
/** Round trips in which the window grows. */
const growingUs = 1_800_000
const sizes = [1, 4, 16, 64, 128, 256, 1_024]

const loads = [
  { name: '0.2 ms away, below what the disks take', load: { ...near, proposalsPerSecond: 5_000 } },
  { name: '0.2 ms away, near what the disks take', load: { ...near, proposalsPerSecond: 9_000 } },
  { name: '0.2 ms away, above what the disks take', load: { ...near, proposalsPerSecond: 20_000 } },
  { name: '30 ms away, near what the disks take', load: { ...far, proposalsPerSecond: 9_000 } },
]

for (const { name, load } of loads) {
  test(`R12: ${name}: no fixed window is better by more than a tenth`, (t) => {
    const warmUs = load.oneWayUs === far.oneWayUs ? growingUs : load.warmUs

    const delays = sizes.map((size) => delayUs(fixed(size), load))
    const found = delayUs(adaptive(), { ...load, warmUs })

    t.log({ fixed: Object.fromEntries(sizes.map((size, at) => [size, delays[at]])), found })
    t.true(found <= 1.1 * Math.min(...delays))
  })
}

test('R12: no fixed window serves both a near and a far way', (t) => {
  const [, , above, distant] = loads.map(({ load }) => load)

  for (const size of [4, 16, 64, 256]) {
    const isGoodNear = delayUs(fixed(size), above!) < 1_000
    const isGoodFar = delayUs(fixed(size), distant!) < 34_000
    t.false(isGoodNear && isGoodFar, `${size}`)
  }
})

/** Starts batches until the window is full. */
function fill(window: BatchWindow, nowMs: number, bytes = 100): number {
  let count = 0
  for (; !window.isFull; count++) window.started(nowMs, bytes)
  return count
}

/** A way that holds any number of batches: all that are started together are committed after `delayMs`. */
function roundTrip(window: BatchWindow, nowMs: number, delayMs: number): void {
  for (let count = fill(window, nowMs); count > 0; count--) window.committed(nowMs + delayMs)
}

test('the window grows while nothing waits on the way, up to its limit', (t) => {
  const window = adaptive()
  t.is(window.size, batchesMin)

  for (let round = 0; round < 60; round++) roundTrip(window, 30 * round, 30)

  t.is(window.size, 256)
})

test('a window that is never filled stays as it is', (t) => {
  const window = adaptive()

  for (let round = 0; round < 60; round++) {
    window.started(30 * round, 100)
    window.committed(30 * round + 30)
  }

  t.is(window.size, batchesMin)
})

test('it shrinks at once to what the way holds, and one, when batches wait', (t) => {
  const window = adaptive()
  for (let round = 0; round < 60; round++) roundTrip(window, 30 * round, 30)

  roundTrip(window, 10_000, 60)

  t.is(window.size, 256 / 2 + 1)
})

test('it does not go below its least, however long a batch takes', (t) => {
  const window = adaptive()
  roundTrip(window, 0, 1)
  roundTrip(window, 10, 500)

  t.is(window.size, batchesMin)
})

test('many bytes fill it too, but not below its least', (t) => {
  const window = new BatchWindow({ batchesMax: 256, bytesMax: 1_000 })
  for (let round = 0; round < 60; round++) roundTrip(window, 30 * round, 30)

  t.is(fill(window, 10_000, 200), 5)
  for (let count = 5; count > 0; count--) window.committed(10_030)
  t.is(fill(window, 20_000, 900), batchesMin)
})

test('a way that has become longer is measured anew, by a batch that goes alone', (t) => {
  const window = adaptive()
  for (let round = 0; round < 60; round++) roundTrip(window, 30 * round, 30)
  let nowMs = 5_000
  for (; nowMs < 30_000; nowMs += 90) roundTrip(window, nowMs, 90)
  t.is(window.size, batchesMin)

  const counts = new Set<number>()
  for (; nowMs < 40_000; nowMs += 90) {
    counts.add(window.size)
    roundTrip(window, nowMs, 90)
  }

  t.true(counts.has(1))
  t.true(window.size > 64)
})

test('under load, near replicas wait for a batch that doubles the uncommitted entries', (t) => {
  const [nearWindow, farWindow] = [adaptive(), adaptive()]
  roundTrip(nearWindow, 0, 1)
  roundTrip(farWindow, 0, 30)

  t.true(nearWindow.prefersLarger(99, 100))
  t.false(nearWindow.prefersLarger(100, 100))
  t.false(nearWindow.prefersLarger(1, 3))
  t.false(farWindow.prefersLarger(1, 100))
})

test('the end of a leadership begins anew', (t) => {
  const window = adaptive()
  for (let round = 0; round < 60; round++) roundTrip(window, 30 * round, 30)
  fill(window, 10_000)

  window.reset()

  t.is(fill(window, 10_100), batchesMin)
})

test('a leader whose followers are far away has more batches under way, as many as fit', async (t) => {
  const cluster = new SimulatedCluster(1)
  await cluster.elect(1)
  const proposeApart = async (count: number): Promise<void> => {
    for (let proposed = 0; proposed < count; proposed++) {
      cluster.propose(1, 'x')
      await cluster.deliver()
    }
  }
  const inFlight = (): number => cluster.status(1).lastIndex - cluster.status(1).commitIndex

  await proposeApart(10)
  const atFirst = inFlight()
  for (let step = 0; step < 60; step++) {
    await proposeApart(10)
    await cluster.step()
  }
  cluster.isolate(1)
  await proposeApart(20)

  t.is(atFirst, batchesMin)
  t.true(inFlight() > 2 * batchesMin, `${inFlight()}`)
  await cluster.closeAll()
})
