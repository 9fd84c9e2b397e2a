// The engine of one partition, in a thread of its own: rules never cost the leader its office.
import { parentPort, workerData } from 'node:worker_threads'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { decodeEntry } from '../engine/entries.js'
import { Partition } from '../engine/partition.js'
import { CeptraError, messageOf } from '../errors.js'
import { Comparison } from '../explain/comparison.js'
import { Evidence } from '../explain/evidence.js'
import { OrderedEvidence } from '../explain/ordered-evidence.js'
import { BundleError } from '../language/fields.js'
import type { Calls, Refused, Request, Reply } from './calls.js'
import { queries } from './queries.js'

// An expression without a value throws, which is common: a stack for each of these errors would cost more than the rule.
Error.stackTraceLimit = 0

const { name } = workerData as { name: string }
let partition = new Partition(name)
let restoring: Uint8Array[] = []
let evidence: Evidence | OrderedEvidence | null = null
let comparison: Comparison | null = null

const calls: Calls = {
  apply: (entries) =>
    entries.map(({ index, payload }) => {
      try {
        const entry = decodeEntry(payload)
        const answer = partition.apply(entry, index)
        if (entry.kind === 'digest') noteDigest(index)
        return answer
      } catch (error) {
        return refused(error)
      }
    }),

  replay: ({ bundle, from, entries }) =>
    partition.staged.get(bundle)?.next === from &&
    !entries.some(({ index, payload }) => partition.replay(bundle, decodeEntry(payload), index)),

  query: ({ what, argument }) => queries[what](partition, argument as never),

  save: () => encodeState(partition).flatMap(chunksOf),

  beginRestore: () => {
    restoring = []
    return null
  },

  restore: (chunk) => {
    restoring.push(chunk)
    return null
  },

  endRestore: () => {
    const restored = new Partition(name)
    decodeState(restored, restoring.splice(0))
    partition = restored
    return null
  },

  ask: (question) => {
    evidence = question.ordered === true ? new OrderedEvidence(question) : new Evidence(question)
    return null
  },

  compare: (versions) => {
    comparison = new Comparison(versions.partition, versions)
    return null
  },

  compareWith: (entries) => {
    comparison?.take(entries)
    return null
  },

  comparison: () => comparison?.result() ?? null,

  explain: (entries) => evidence?.take(entries) ?? null,
}

const chunkBytes = 1024 * 1024

/** Copies with memory of their own, which moves to the other thread without another copy. */
const chunksOf = (part: Uint8Array): Uint8Array<ArrayBuffer>[] =>
  Array.from(
    { length: Math.ceil(part.length / chunkBytes) },
    (_, at) => new Uint8Array(part.subarray(at * chunkBytes, (at + 1) * chunkBytes)),
  )

/** Digests that somebody may still ask for. */
const digestsMax = 100

function noteDigest(index: number): void {
  const { digests } = partition
  digests.set(index, digestOf(partition))
  const [oldest] = digests.keys()
  if (digests.size > digestsMax && oldest !== undefined) digests.delete(oldest)
}

/** What the state refuses is an answer; anything else is a fault, and ends the partition. */
function refused(error: unknown): Refused {
  if (error instanceof CeptraError) return { refused: error.code, message: error.message }
  if (error instanceof BundleError) return { refused: 'ERR_BUNDLE_INVALID', message: error.message }
  throw error
}

parentPort?.on('message', ({ id, call, argument }: Request) => {
  let reply: Reply
  try {
    reply = { id, result: calls[call](argument as never) }
  } catch (error) {
    reply = { id, fault: messageOf(error) }
  }
  const moved = call === 'save' ? (reply.result as ReturnType<Calls['save']> | undefined) : []
  parentPort?.postMessage(reply, moved?.map(({ buffer }) => buffer) ?? [])
})
