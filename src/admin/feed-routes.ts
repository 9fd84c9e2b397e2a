import { createHash } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { ClustorError } from '../base/errors.js'
import type { FeedViews, WarmupRecord } from '../control-plane/feeds.js'
import { TurnQueue } from '../transport/server/time-slice.js'
import type { AdminReply, AdminRequest } from './http.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

type Query = Readonly<Record<string, string | undefined>>
/** Null for a feed that has nothing to say. */
type Read = (feeds: FeedViews, query: Query) => object | null

const waitSecondsDefault = 30
const waitSecondsMax = 300
const lookMs = 100
/** Callers that wait for one feed. */
const requestsMax = 256

/** The feeds of the control plane, from this node's copy of it. */
export function feedRoutes(subject: AdminSubject): readonly Route[] {
  const turns = new TurnQueue()
  const feed = (path: string, read: Read, summary: string): Route => ({
    method: 'get',
    path,
    role: 'observer',
    summary,
    requestsMax,
    handle: (request, reply) => answer(subject, { read, turns }, request, reply),
  })
  return [
    feed('/routing', routing, 'The feed of partitions, with their members and routing epochs.'),
    feed('/features', features, 'The feed of gates, and whether the cluster uses them.'),
    feed('/warmup', warmups, 'The feed of warm-ups: how far each replica has prepared a bundle.'),
    feed(
      '/activation',
      activation,
      'The oldest activation barrier, or `?barrier=ID`; 204 without one.',
    ),
  ]
}

/** A caller who has the present answer gets 304, with `?wait` only after so many seconds without a change. */
async function answer(
  subject: AdminSubject,
  { read, turns }: { readonly read: Read; readonly turns: TurnQueue },
  request: AdminRequest,
  reply: AdminReply,
): Promise<unknown> {
  const { feeds } = subject
  if (!feeds.hasBegun) {
    const message =
      'this node has no copy of `_control`: it waits for its cluster, or was opened without `machines`'
    throw new ClustorError('ERR_CONTROL_UNAVAILABLE', message)
  }
  const query = request.query as Query
  const endMs = performance.now() + 1_000 * waitSecondsOf(query)
  for (;;) {
    const body = read(feeds, query)
    const tag = tagOf(body)
    reply.header('etag', tag)
    if (tag !== request.headers['if-none-match']) {
      if (body === null) return reply.code(204).send()
      return read === features ? subject.signed(body) : body
    }
    if (performance.now() >= endMs || request.raw.socket.destroyed) return reply.code(304).send()
    await pause(lookMs)
    await turns.turn()
  }
}

function waitSecondsOf({ wait = '0' }: Query): number {
  const seconds = wait === '' ? waitSecondsDefault : Number(wait)
  if (seconds >= 0 && seconds <= waitSecondsMax) return seconds
  const message = `wait is a number of seconds up to ${waitSecondsMax}, not ${wait}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

/** The tag is weak, for the time of an answer is no part of it. */
const tagOf = (body: object | null): string =>
  `W/"${sha256(JSON.stringify({ ...body, generated_at_ms: undefined })).slice(0, 16)}"`

const routing: Read = (feeds) => {
  const urls = new Map(Object.entries(feeds.urls()))
  return feeds.routing().map(({ partition, routingEpoch, term, members, leader }) => ({
    partition_id: partition,
    routing_epoch: routingEpoch,
    lease_epoch: term,
    members,
    leader,
    leader_url: urls.get(leader ?? '') ?? null,
  }))
}

const features: Read = (feeds) => ({
  schema_version: 1,
  generated_at_ms: Date.now(),
  features: feeds.features().map(({ gate, isEnabled }) => ({
    gate,
    gate_state: isEnabled ? 'Enabled' : 'Disabled',
  })),
})

const warmups: Read = (feeds) =>
  feeds.warmups().map((record) => ({
    partition_id: record.partition,
    node_id: record.node,
    bundle_id: record.bundle,
    shadow_apply_state: record.state,
    shadow_apply_checkpoint_index: record.checkpointIndex,
    warmup_ready_ratio: record.readyRatio,
    updated_at_ms: record.updatedAtMs,
  }))

const activation: Read = (feeds, { barrier: wanted }) => {
  const barrier = feeds.barriers().find(({ id }) => wanted === undefined || id === wanted)
  if (barrier === undefined) return null
  return {
    barrier_id: barrier.id,
    bundle_id: barrier.bundle,
    partitions: barrier.partitions,
    readiness_threshold: barrier.threshold,
    warmup_deadline_ms: barrier.deadlineMs,
    readiness_window_ms: barrier.windowMs,
    state: barrier.state,
    missing_partitions: barrier.missing,
    readiness_digest: readinessDigest(
      feeds.warmups().filter(({ bundle }) => bundle === barrier.bundle),
    ),
  }
}

/** Names a set of records, whatever their order is. */
function readinessDigest(records: readonly WarmupRecord[]): string {
  const lines = records.map((record) =>
    JSON.stringify({
      bundle: record.bundle,
      checkpoint: record.checkpointIndex,
      partition: record.partition,
      ratio: Math.round(record.readyRatio * 10_000),
      state: record.state,
      updated_at_ms: record.updatedAtMs,
    }),
  )
  return lines.length === 0 ? '0x0' : `0x${sha256(lines.sort().join('|'))}`
}

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex')
