import { hashOf } from '../base/hash.js'
import type { Message, Refusal } from './types.js'

/** An operator's brake on all agents. `half-open`: a growing share of the conversations is let through. */
export interface Breaker {
  readonly state: 'closed' | 'open' | 'half-open'
  readonly since: number
  readonly durationMs: number
}

/** Sends away a share of the conversations until a time. */
export interface Shedding {
  readonly percentage: number
  readonly until: number
}

type Settings = ReadonlyMap<string, unknown>

const closed: Breaker = { state: 'closed', since: 0, durationMs: 0 }

export const breakerOf = (settings: Settings): Breaker =>
  (settings.get('breaker') as Breaker | undefined) ?? closed

export const sheddingOf = (settings: Settings): Shedding | null =>
  (settings.get('shed') as Shedding | undefined) ?? null

/** The percentage of conversations that a breaker lets through. */
export function admittedPercentage({ state, since, durationMs }: Breaker, now: number): number {
  if (state === 'closed') return 100
  return state === 'open' ? 0 : Math.min(100, Math.floor((100 * (now - since)) / durationMs))
}

/** Why a message from outside is not taken now. Whole conversations are taken or not, so none is cut in the middle. */
export function refusalOf(
  settings: Settings,
  { conversation_id: conversation }: Message,
  now: number,
): Extract<Refusal, 'breaker-open' | 'shed'> | null {
  if (!settings.has('breaker') && !settings.has('shed')) return null
  const place = hashOf(conversation) % 100
  if (place >= admittedPercentage(breakerOf(settings), now)) return 'breaker-open'
  const shedding = sheddingOf(settings)
  return shedding !== null && now < shedding.until && place < shedding.percentage ? 'shed' : null
}
