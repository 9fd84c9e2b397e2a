import { compared, count } from '../option-rows.js'

/** The options of exactly-once sessions. */
export const sessionRows = {
  sessionsMax: compared(
    count(
      'sessions',
      4_096,
      1,
      1_000_000,
      'Sessions a partition remembers; the least recently used one expires first.',
    ),
  ),
  sessionResultsMax: compared(
    count('sessions', 16_384, 1, 1_000_000, 'Maximum unacknowledged results retained per session.'),
  ),
} as const
