/** A log that was restored, or that lost its majority, goes on under a new origin: the old one may have signed what is not here. */
import { randomBytes, randomUUID } from 'node:crypto'
import type { Command } from '../../core/command.js'
import { canonicalText } from '../../core/event.js'
import { openCheckpoint } from '../../core/note.js'
import { lastStepOf, nextOrigin, originAt } from '../../core/origin.js'
import { textHash } from '../../core/record.js'
import { readRestoredDigest, readTenant, restoredKey } from '../../core/state.js'
import type { MasterKey } from '../../keys/master-key.js'
import { TenantKeys, withSalt } from '../../keys/tenant-keys.js'
import type { Identity } from '../../store/identity.js'
import { recoveryGate } from './gates.js'
import type { Replica } from './replica.js'

export type RecoveryReason = 'restored' | 'majority-lost'

/** What a node knows of its history when it starts. */
export interface HistoryEvidence {
  readonly origin: string
  /** What this node wrote when it last served; null if it never has. */
  readonly identity: Identity | null
}

/** The engine's epoch until a partition is recovered by force. Every later one is the time of that, in ms since 1970. */
const firstEpoch = 1
const randomPartBytes = 4

/** Why the origin must not sign this log; null when it may. */
export function findRecoveryReason(
  { log, epoch }: Pick<Replica, 'epoch' | 'log'>,
  { origin, identity }: HistoryEvidence,
): RecoveryReason | null {
  if (log.state.get(restoredKey) !== undefined) return 'restored'
  if (epoch <= firstEpoch) return null
  const known = lastStepOf(origin) ?? identity
  if (known?.epoch !== undefined) return known.epoch === epoch ? null : 'majority-lost'
  // Earlier releases recorded no epoch. Only one of them can have written to the log since it was forced.
  return Date.parse(log.lastTime) >= epoch ? null : 'majority-lost'
}

/** The entry that begins the new history, with its event in `$recovery`. */
export async function recoveryCommand(
  replica: Replica,
  master: MasterKey,
  { reason, ...evidence }: HistoryEvidence & { readonly reason: RecoveryReason },
): Promise<Command> {
  const { log, epoch } = replica
  const keys = new TenantKeys(await master.unwrap(readTenant(log.state, 1)?.key ?? ''))
  const { size } = log
  const isRestored = reason === 'restored'
  const before = originAt(evidence.origin, size)
  const origin = nextOrigin(before, {
    size: isRestored ? size : Math.min(size, committedSize(evidence)),
    random: randomBytes(randomPartBytes).toString('hex'),
    epoch: epoch > firstEpoch ? epoch : null,
  })
  const time = new Date().toISOString()
  const root = log.root().toString('base64')
  const salted = withSalt(
    canonicalText({
      specversion: '1.0',
      id: randomUUID(),
      source: '/craton',
      type: 'craton.recovery',
      subject: '$recovery',
      time,
      data: { reason, before, origin, position: String(size - 1), root, origin_in_feed_ids: true },
    }),
  )
  const event = {
    stream: keys.streamId('$recovery'),
    stored: keys.seal(null, salted),
    content: textHash(salted),
  }
  const digest = replica.usesGate(recoveryGate) ? readRestoredDigest(log.state) : undefined
  const recovery = { origin, size, ...(digest !== undefined && { digest }) }
  const command = { time, tenant: 1, events: [event], recovery }
  // No entry holds what came from a backup. Once the first entries are forgotten, an empty node gets a snapshot in their place.
  return isRestored ? { ...command, forget: true } : command
}

/** Forcing commits the survivor's whole Raft log, whose last entries the lost majority may have replaced with others. Only the
 *  records that this node has signed before are sure to be in both histories. */
function committedSize({ origin, identity }: HistoryEvidence): number {
  const signed = identity === null ? null : openCheckpoint(identity.checkpoint, identity.log_key)
  return Math.max(signed?.size ?? 0, lastStepOf(origin)?.size ?? 0)
}
