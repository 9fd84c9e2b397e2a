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
    'Consecutive connection failures after which a peer is reported as unreachable. Retries continue.',
  ),
  reconnectMsMin: milliseconds(
    'transport',
    20,
    1,
    60_000,
    'Initial reconnect backoff; doubles with each attempt, with jitter.',
  ),
  reconnectMsMax: milliseconds('transport', 1_000, 1, 300_000, 'Maximum reconnect backoff.'),
  peerSilenceMsMax: milliseconds(
    'transport',
    3_000,
    100,
    600_000,
    'Time without data or ping responses after which a peer connection is dropped.',
  ),
  clientConnectionsMax: count(
    'transport',
    1_024,
    1,
    65_536,
    'Client connections that a node accepts.',
  ),
  subscriptionsMax: count(
    'transport',
    1_024,
    1,
    1_000_000,
    'Subscriptions that the client port serves. Each one that lags holds a page of entries, about 512 KiB.',
  ),
  adminRequestsMax: count(
    'transport',
    1_024,
    1,
    65_536,
    'HTTP requests in progress on the admin listener; further ones get 429. It keeps this many connections, plus 64.',
  ),
  connectionRequestsMax: count(
    'transport',
    4_096,
    1,
    1_000_000,
    'Requests in flight at which the node stops reading a client connection.',
  ),
  connectionRequestBytesMax: bytes(
    'transport',
    32 * MiB,
    64 * KiB,
    4 * GiB,
    'Request bytes in flight at which the node stops reading a client connection.',
  ),
  connectionBacklogBytesMax: bytes(
    'transport',
    4 * MiB,
    64 * KiB,
    1 * GiB,
    'Unsent response bytes at which the node stops reading a client connection.',
  ),
} as const
