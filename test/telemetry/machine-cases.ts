import type { Facts } from '../../src/telemetry/facts.js'

/** The cases of reasons.test.ts for typed machines and their databases. */
export const machineCases = {
  'state-damaged': [
    { machineProblems: [{ partition: 'jobs', kind: 'damaged', error: 'state.db is damaged' }] },
    'The database of jobs on n1 must be replaced: state.db is damaged.',
  ],
  'checkpoint-blocked': [
    { machineProblems: [{ partition: 'jobs', kind: 'read-outside', error: 'for 12 s' }] },
    'Another program has been reading the database file of jobs on n1 for 12 s.',
  ],
  'conversion-failed': [
    { machineProblems: [{ partition: 'jobs', kind: 'unconverted', error: 'the disk is full' }] },
    'The database file of jobs on n1 could not be rewritten: the disk is full.',
  ],
  'database-unencrypted': [
    { machineProblems: [{ partition: 'jobs', kind: 'unencrypted', error: 'it has no key' }] },
    'The database file of jobs on n1 is not encrypted: it has no key.',
  ],
  'state-disputed': [
    { machineProblems: [{ partition: 'jobs', kind: 'disputed', error: 'its results differ' }] },
    'jobs is not answering on n1: its results differ.',
  ],
  'dispute-undecided': [
    { machineProblems: [{ partition: 'jobs', kind: 'undecided', error: 'a voter is absent' }] },
    'jobs accepts no writes while its replicas disagree: a voter is absent.',
  ],
  'state-outvoted': [
    { machineProblems: [{ partition: 'jobs', kind: 'outvoted', error: 'it lost' }] },
    'jobs is not answering on n1: it lost. Acknowledged results may differ from the kept state.',
  ],
  'state-replaced': [
    { machineProblems: [{ partition: 'jobs', kind: 'replaced', error: 'it lost' }] },
    'jobs was replaced on n1, because it lost. Acknowledged results may differ from the kept state.',
  ],
  'sqlite-differs': [
    { machineProblems: [{ partition: 'jobs', kind: 'other-sqlite', error: 'A, then B' }] },
    'jobs on n1 has replayed the writes of another SQLite (A, then B). Values that SQL has computed may differ from the acknowledged ones.',
  ],
  'state-locked': [
    { machineProblems: [{ partition: 'jobs', kind: 'waiting', error: 'database is locked' }] },
    'jobs applies no entries on n1: database is locked.',
  ],
  'log-switch-waiting': [
    { machineProblems: [{ partition: 'jobs', kind: 'unswitched', error: 'n2 does not answer' }] },
    'The log of jobs is not switched to pages yet: n2 does not answer.',
  ],
  'statement-log-forced': [
    {
      machineProblems: [
        { partition: 'jobs', kind: 'plain-replica', error: 'a plain file is needed on n2' },
      ],
    },
    'The log of jobs carries statements instead of pages, because a plain file is needed on n2.',
  ],
  'database-space': [
    { machineProblems: [{ partition: 'jobs', kind: 'lacks-space', error: '12 MiB' }] },
    'n1 needs about 12 MiB more disk space to store the writes of jobs.',
  ],
  'import-unfinished': [
    {
      machineProblems: [
        { partition: 'jobs', kind: 'importing', error: 'its import has not finished' },
      ],
    },
    'jobs answers no calls, because its import has not finished.',
  ],
  'migration-failed': [
    {
      machineProblems: [
        { partition: 'jobs', kind: 'migration', error: 'partition jobs stays at version 1' },
      ],
    },
    'On n1, partition jobs stays at version 1.',
  ],
} satisfies Record<string, [Partial<Facts>, string]>
