/** What the engine's thread answers about deliveries. */
import type { Derived } from '../engine/outbox.js'
import type { Partition } from '../engine/partition.js'
import type { SinkRecord, Undelivered } from '../engine/sink-ledger.js'
import type { KeyedSink } from '../engine/sinks.js'

/** A sink as its sender needs it. It may hold credentials, so no route returns it. */
export interface SinkWork extends KeyedSink {
  readonly backlog: number
  /** Whether its version was defined behind the feature gate. */
  readonly isGated: boolean
}

/** A sink as `status` shows it. */
export interface SinkStatus extends Omit<SinkRecord, 'startSequence' | 'keepsOverflow'> {
  readonly key: string
  /** Events that wait for it. */
  readonly backlog: number
  /** Its bundle is removed, and it goes when its backlog is delivered. */
  readonly draining: boolean
}

/** What became of a derived event at one sink. */
export interface Delivery {
  readonly sink: string
  readonly state: 'delivered' | 'waiting' | Undelivered['state']
  readonly reason: string | null
}

export const deliveryQueries = {
  sinks: ({ sinks, outbox }: Partition, _: null): SinkWork[] =>
    sinks.map(({ key, sink }) => ({
      key,
      sink,
      backlog: outbox.backlog(key, sink.channel),
      isGated: outbox.ledger.records.has(key),
    })),

  /** The next events that a sink does not have yet. */
  pending: (
    { outbox, sinks }: Partition,
    { key, channel, limit }: { key: string; channel: string; limit: number },
  ): Derived[] =>
    sinks.some((each) => each.key === key && each.sink.channel === channel)
      ? outbox.pending(key, channel, limit)
      : [],

  /** The firing alerts of a sink's channel, for a receiver that forgets what it does not hear again. */
  firing: (partition: Partition, key: string): Omit<Derived, 'sequence'>[] => {
    if (partition.outbox.ledger.draining.has(key)) return []
    const channel = partition.sinks.find((each) => each.key === key)?.sink.channel
    return partition.ongoing().filter((alert) => alert.channel === channel)
  },

  undelivered: ({ name: partition, outbox }: Partition, limit: number) =>
    outbox.ledger
      .list()
      .slice(-limit)
      .map((undelivered) => ({ partition, ...undelivered })),

  /** Leaves out a sink that came later, and one for which the outcome is not known any more. */
  deliveries: ({ outbox, sinks }: Partition, id: string): Delivery[] => {
    const derived = outbox.find(id)
    if (derived === undefined) return []
    const { ledger } = outbox
    const { channel, sequence } = derived
    const failed = ledger.list().filter((each) => each.derived.sequence === sequence)
    const isCarried = (key: string): boolean =>
      outbox.carriedFor(key).some((each) => each.sequence === sequence)
    const others = sinks
      .filter(
        ({ key, sink }) =>
          (sink.channel === channel || isCarried(key)) && !failed.some((f) => f.sink === key),
      )
      .flatMap(({ key }): Delivery[] => {
        const { startSequence = Infinity, problem = null } = ledger.records.get(key) ?? {}
        if (sequence > (ledger.draining.get(key)?.lastSequence ?? Infinity)) return []
        if (sequence > outbox.cursor(key) || isCarried(key))
          return [{ sink: key, state: 'waiting', reason: problem }]
        const isKnown = sequence > Math.max(startSequence, ledger.forgottenSequence)
        return isKnown ? [{ sink: key, state: 'delivered', reason: null }] : []
      })
    return [...failed.map(({ sink, state, reason }) => ({ sink, state, reason })), ...others]
  },
} as const

/** The part of a partition's status that is about deliveries. */
export function deliveryStatus({ sinks: all, outbox }: Partition): {
  readonly sinks: readonly SinkStatus[]
  readonly backlog: number
  readonly backlogLongest: number
  /** How close the slowest sink is to losing events, from 0 to 1. */
  readonly backlogUtilization: number
  readonly dropped: number
  readonly setAside: number
} {
  const { ledger } = outbox
  const sinks = all.map(({ key, sink }) => {
    const {
      refused = 0,
      dropped = 0,
      problem = null,
      isBlocked = false,
    } = ledger.records.get(key) ?? {}
    const backlog = outbox.backlog(key, sink.channel)
    return {
      key,
      backlog,
      refused,
      dropped,
      problem,
      isBlocked,
      draining: ledger.draining.has(key),
    }
  })
  return {
    sinks,
    backlog: sinks.reduce((total, { backlog }) => total + backlog, 0),
    backlogLongest: Math.max(0, ...sinks.map(({ backlog }) => backlog)),
    backlogUtilization: Math.max(
      0,
      ...all.map(({ key, sink }) => outbox.utilization(key, sink.channel)),
    ),
    dropped: outbox.dropped,
    setAside: ledger.refused,
  }
}
