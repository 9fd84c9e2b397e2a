/** What the pages show: the newest facts, what came before them, and how long ago they came. */
import { batch, signal } from '@preact/signals'
import { partitionsOf } from './cluster.js'
import type { PartitionView } from './cluster.js'
import type { ClusterFacts, PastFacts } from './facts.js'
import { happenings, nextSpans } from './journal.js'
import type { Happening, Span } from './journal.js'

/** A quarter of an hour, at one look a second. */
const looksMax = 900
const happeningsMax = 500
const staleMs = 5_000
const reconnectMs = 2_000

interface Memory {
  readonly views: PartitionView[]
  readonly past: readonly PastFacts[]
  readonly happened: readonly Happening[]
  readonly spans: readonly Span[]
  /** Since when no reason was seen; null while there is one. */
  readonly calmSinceMs: number | null
}

/** Goes on while the page is held still, so that nothing is missing afterwards. */
let newest: Memory = { views: [], past: [], happened: [], spans: [], calmSinceMs: null }
let heardAt = performance.now()

export const facts = signal<ClusterFacts | null>(null)
export const partitions = signal<PartitionView[]>([])
export const memory = signal(newest)
/** Nothing moves while it is held. */
export const isHeld = signal(false)
/** Seconds since the node was heard, once that is too long; 0 before. */
export const silentSeconds = signal(0)

/** Listens to the node for as long as the page is open. */
export function listen(): void {
  begin().catch(() => undefined)
  let source = connect()
  let connectedAt = performance.now()
  setInterval(() => {
    showSilence()
    // A browser gives up for good after an answer such as 503, and waits for ever on a connection that was cut without a word.
    const patienceMs = source.readyState === source.CLOSED ? reconnectMs : 2 * staleMs
    if (performance.now() - Math.max(heardAt, connectedAt) < patienceMs) return
    source.close()
    source = connect()
    connectedAt = performance.now()
  }, 500)
}

function connect(): EventSource {
  const source = new EventSource('clustor/v1/cluster/live')
  source.addEventListener('message', ({ data }: MessageEvent<string>) => {
    take(JSON.parse(data) as ClusterFacts)
  })
  return source
}

function showSilence(): void {
  const silentMs = performance.now() - heardAt
  silentSeconds.value = silentMs > staleMs ? Math.round(silentMs / 1_000) : 0
  document.documentElement.toggleAttribute('data-stale', silentMs > staleMs)
}

function take(found: ClusterFacts): void {
  // Nothing is known of the time in which the node was silent: neither that it was calm, nor when something changed.
  if (performance.now() - heardAt > staleMs) {
    const gap = { atMs: found.atMs - 1, stages: {} }
    newest = { ...newest, views: [], past: [...newest.past, gap], calmSinceMs: null }
  }
  heardAt = performance.now()
  showSilence()
  // A wall outlives upgrades, and a new version has neither the files nor the facts of the old one.
  if (versionOf(found) !== versionOf(facts.value ?? found)) location.reload()
  else remember(found)
}

const versionOf = ({ nodes, seenThrough }: ClusterFacts): unknown =>
  nodes.find(({ node }) => node === seenThrough)?.version

function remember(found: ClusterFacts): void {
  const { atMs } = found
  const views = partitionsOf(found)
  const stages = views.map(({ name, leader }) => [name, leader?.stages ?? undefined] as const)
  const earlier = newest.past.filter((look) => look.atMs < atMs)
  newest = {
    views,
    past: [...earlier, { atMs, stages: Object.fromEntries(stages) }].slice(-looksMax),
    happened: [...newest.happened, ...happenings(newest.views, views, atMs)].slice(-happeningsMax),
    spans: nextSpans(newest.spans, found),
    calmSinceMs: found.reasons.length > 0 ? null : (newest.calmSinceMs ?? atMs),
  }
  if (isHeld.value) return
  batch(() => {
    facts.value = found
    partitions.value = views
    memory.value = newest
  })
}

/** The page has asked for the first facts beside its scripts, so they are here before the stream opens. The charts begin with what the node still knows. */
async function begin(): Promise<void> {
  const first = await fetch('clustor/v1/cluster')
  const found = (await first.json()) as ClusterFacts
  if (first.ok && facts.value === null) take(found)
  const answer = await fetch('clustor/v1/cluster/past')
  const { past } = (await answer.json()) as { readonly past: readonly PastFacts[] }
  const firstMs = newest.past[0]?.atMs ?? Infinity
  newest = { ...newest, past: [...past.filter(({ atMs }) => atMs < firstMs), ...newest.past] }
}
