import { bytes, count, GiB, KiB, MiB, milliseconds } from '../option-rows.js'

/** The options of connections. */
export const transportRows = {
  sendQueueBytesMax: bytes(
    'transport',
    16 * MiB,
    64 * KiB,
    1 * GiB,
    'Bytes that may wait for one peer before messages to it are dropped.',
  ),
  connectTimeoutMs: milliseconds(
    'transport',
    2_000,
    50,
    60_000,
    'Time a connection attempt may take, handshake included.',
  ),
  unreachableFailures: count(
    'transport',
    1,
    1,
    100,
    'Failed connections in a row after which a peer is reported as unreachable. Attempts go on regardless.',
  ),
  reconnectMsMin: milliseconds(
    'transport',
    20,
    1,
    60_000,
    'First pause before a lost connection is tried again; doubled each time, with jitter.',
  ),
  reconnectMsMax: milliseconds(
    'transport',
    1_000,
    1,
    300_000,
    'Longest pause between two attempts.',
  ),
  peerSilenceMsMax: milliseconds(
    'transport',
    3_000,
    100,
    600_000,
    'Silence, pings unanswered, after which a connection to a peer counts as lost.',
  ),
  clientConnectionsMax: count(
    'transport',
    1_024,
    1,
    65_536,
    'Client connections that a node accepts.',
  ),
  connectionRequestsMax: count(
    'transport',
    4_096,
    1,
    1_000_000,
    'Requests of one client connection under way before no more of it is read.',
  ),
  connectionRequestBytesMax: bytes(
    'transport',
    32 * MiB,
    64 * KiB,
    4 * GiB,
    'Bytes of such requests before no more of the connection is read.',
  ),
  connectionBacklogBytesMax: bytes(
    'transport',
    4 * MiB,
    64 * KiB,
    1 * GiB,
    'Bytes of answers that a client has not taken before no more of its connection is read.',
  ),
} as const
