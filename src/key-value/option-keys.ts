/** What the calls of a key-value client accept. */
import { invalidArgument } from '../base/values.js'
import { keysOf, warnUnknown } from '../options/check.js'
import { harmfulInProposals, proposalKeys } from '../transport/wire/call-options.js'
import type { ProposalOptions } from '../transport/wire/call-options.js'
import type { KeyRange } from './codec.js'
import type { Expiry } from './transaction.js'

/** How a key is written. */
export interface PutOptions extends ProposalOptions, Expiry {}

export const rangeKeys = keysOf<KeyRange>({ prefix: 0, from: 0, to: 0 })
const putKeys = keysOf<PutOptions>({
  timeoutMs: 0,
  signal: 0,
  routingEpoch: 0,
  history: 0,
  exactlyOnce: 0,
  tenant: 0,
  ttlMs: 0,
  lease: 0,
})

/** Ignoring one of these would keep a key for ever, or write it unconditionally. */
const harmfulInPuts = {
  ...harmfulInProposals,
  ttl: 'use ttlMs',
  leaseId: 'use lease',
  id: 'pass a lease as { lease }',
  version: 'use compareAndSet',
}

/** Ignoring one of these would give the keys of the whole store. */
const harmfulInRanges = {
  start: 'use from',
  gte: 'use from',
  gt: 'use from, which is inclusive',
  end: 'use to',
  lt: 'use to',
  lte: 'use to, which is exclusive',
}

/** @throws ERR_INVALID_ARGUMENT */
export function checkPutOptions(call: string, options: PutOptions): void {
  if (typeof options === 'number') throw invalidArgument('options', options, '{ ttlMs } for a TTL')
  warnUnknown(call, options, putKeys, harmfulInPuts)
}

/** @throws ERR_INVALID_ARGUMENT */
export function checkRange(call: string, range: KeyRange): void {
  warnUnknown(`the range of ${call}`, range, rangeKeys, harmfulInRanges)
}

/** Names of options that would restrict a delete. Ignoring one would delete a key that its caller wants to keep. */
const conditionName =
  /^(if|only|unless|when|where|dry)|version|revision|expect|prev|match|value|etag|^cas$|condition/i

/** One object of options may serve `put` and `delete`. @throws ERR_INVALID_ARGUMENT for an option that looks like a condition. */
export function checkDeleteOptions(options: unknown): void {
  const conditions = Object.keys(options ?? {}).filter((name) => conditionName.test(name))
  const remedies = conditions.map(
    (name) => [name, 'for a condition, use compareAndSet with null'] as const,
  )
  warnUnknown('delete', options, proposalKeys, {
    ...harmfulInProposals,
    ...Object.fromEntries(remedies),
  })
}
