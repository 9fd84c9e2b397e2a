import { bytes, count, GiB, KiB, MiB, milliseconds } from '../option-rows.js'

/** The options of remote clients. */
export const clientRows = {
  requestTimeoutMs: milliseconds(
    'client',
    10_000,
    1,
    3_600_000,
    'Deadline of a request that names none.',
  ),
  retryMsMin: milliseconds(
    'client',
    5,
    1,
    60_000,
    'First pause before a request is tried again; doubled each time, with jitter.',
  ),
  retryMsMax: milliseconds('client', 500, 1, 300_000, 'Longest pause between two attempts.'),
  clientAdmissionMs: milliseconds(
    'client',
    100,
    0,
    60_000,
    'How long a write with `exactlyOnce: false` may wait for others of its client; more are refused with ERR_BUSY before they are sent. 0: no bound.',
  ),
  inflightProposalsMax: count(
    'client',
    1_024,
    1,
    16_384,
    'Proposals of one session under way; more wait in the client.',
  ),
  inflightRequestsMax: count(
    'client',
    16_384,
    1,
    1_000_000,
    'Requests of one client that may be under way or waiting; more are refused with ERR_BUSY.',
  ),
  inflightRequestBytesMax: bytes(
    'client',
    64 * MiB,
    64 * KiB,
    4 * GiB,
    'Bytes of requests of one client that may be under way.',
  ),
} as const
