import type { Duty, OwedWorkFacts } from './facts.js'
import { row } from './reason-row.js'
import { formatSpan } from './remedies.js'

/** Each completes "with … undone". */
const dutyPhrases: Readonly<Record<Duty, string>> = {
  upload: 'an upload to the backup',
  proof: 'a durability proof',
  migration: 'a migration',
  timer: 'a timer',
  members: 'a change of members',
  replication: 'the replication of entries',
  rewrite: 'the re-encryption or conversion of a file',
}

/** Writes that are not in the backup for this long are at risk. Other work can wait. */
const uploadMsMax = 60_000

/** The rows of the table in reasons.ts that are about closed tenants. */
export const sleepReasons = {
  'work-owed': row<OwedWorkFacts>({
    rank: ({ duty, ageMs }) => (duty === 'upload' && ageMs >= uploadMsMax ? 'warning' : 'note'),
    meaning:
      'A node near its limit of descriptors or memory has [evicted](../explanation/sleep.md#eviction) tenants with work undone. It is a warning once an upload is a minute late.',
    check: null,
    errors: [],
    find: ({ owedWork = [] }) => owedWork.map((evidence) => ({ subject: evidence.duty, evidence })),
    sentence: ({ duty, count, partition, ageMs }, node) =>
      `${node} has ${count} closed ${count === 1 ? 'partition' : 'partitions'} with ${dutyPhrases[duty]} undone; ${partition} has waited for ${formatSpan(ageMs)}`,
    help: 'The node resumes that work a few partitions at a time, and `clustor why` names anything that makes it fail. With a higher limit of open files or memory, it resumes more at once.',
  }),
} as const
