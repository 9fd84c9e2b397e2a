import type { applicationReasons } from '../../src/telemetry/application-reasons.js'
import type { ApplicationFacts, Facts } from '../../src/telemetry/facts.js'

type Case = readonly [Partial<Facts>, string]

const quiet: ApplicationFacts = {
  partition: 'shop',
  status: {
    node: 'n2',
    generation: 2,
    sinceMs: 0,
    previous: 'n3',
    cause: 'crashed',
    crashCount: 1,
  },
  isRunning: false,
  isActiveHere: false,
  blockedMs: 9_750,
  migratedBy: null,
  lacksStandby: false,
  crashCount: 0,
  overdue: null,
}

const caseOf = (facts: Partial<ApplicationFacts>, sentence: string): Case => [
  { applications: [{ ...quiet, ...facts }] },
  sentence,
]

/** The cases of reasons.test.ts for `standby`. */
export const applicationCases: Record<keyof typeof applicationReasons, Case> = {
  'application-crashing': caseOf(
    { crashCount: 3 },
    'The application of shop has crashed 3 times in a row, last on n3, so each takeover waits up to 16 s.',
  ),
  'application-blocked': caseOf(
    { blockedMs: 45_250 },
    'The application of shop on n1 has been blocked for 45 s, so it serves nothing, and no standby takes over.',
  ),
  'application-inactive': caseOf(
    { overdue: { obstacle: 'shop is frozen' } },
    'n1 hears of no active application of shop, and has not taken over: shop is frozen.',
  ),
  'application-outdated': caseOf(
    { migratedBy: 'n2' },
    'A migrator on n2 has changed shop under the application on n1, whose later writes may miss that migration.',
  ),
  'no-standby': caseOf(
    { isActiveHere: true, lacksStandby: true },
    'No standby could replace the application of shop on n1.',
  ),
  'application-active': caseOf(
    { isRunning: true },
    'The application of shop is active on n2 since 1970-01-01T00:00:00Z, after the one on n3 ended with an error.',
  ),
}
