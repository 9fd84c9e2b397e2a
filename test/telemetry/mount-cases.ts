import type { Facts } from '../../src/telemetry/facts.js'
import { mountReasons } from '../../src/telemetry/mount-reasons.js'
import type { MountNoteCode } from '../../src/telemetry/mount-reasons.js'

type Case = readonly [Partial<Facts>, string]

const caseOf = (code: string): Case => [
  { mountNotes: [{ code, subject: 'shop', sentence: 'The mount has a sentence of its own' }] },
  'The mount has a sentence of its own.',
]

/** The cases of reasons.test.ts for mounts. */
export const mountCases = Object.fromEntries(
  Object.keys(mountReasons).map((code) => [code, caseOf(code)]),
) as Record<MountNoteCode, Case>
