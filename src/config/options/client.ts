import { bytes, count, GiB, KiB, MiB, milliseconds } from '../option-rows.js'

/** The options of remote clients. */
export const clientRows = {
  requestTimeoutMs: milliseconds('client', 10_000, 1, 3_600_000, 'Default request timeout.'),
  retryMsMin: milliseconds(
    'client',
    5,
    1,
    60_000,
    'Initial retry backoff; doubles with each attempt, with jitter.',
  ),
  retryMsMax: milliseconds('client', 500, 1, 300_000, 'Maximum retry backoff.'),
  clientAdmissionMs: milliseconds(
    'client',
    100,
    0,
    60_000,
    'Target queueing delay in the client for writes with `exactlyOnce: false`; the excess fails with ERR_BUSY. 0 disables it.',
  ),
  inflightProposalsMax: count(
    'client',
    1_024,
    1,
    16_384,
    'Maximum proposals in flight per session; more wait in the client.',
  ),
  inflightRequestsMax: count(
    'client',
    16_384,
    1,
    1_000_000,
    'Maximum requests in flight or queued per client; more fail with ERR_BUSY.',
  ),
  inflightRequestBytesMax: bytes(
    'client',
    64 * MiB,
    64 * KiB,
    4 * GiB,
    'Maximum request bytes in flight per client.',
  ),
} as const
