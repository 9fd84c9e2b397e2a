import { bytes, choice, count, GiB, KiB, MiB, milliseconds, switched } from '../option-rows.js'

/** The options of a node. */
export const nodeRows = {
  allowPlainSegments: switched(
    'node',
    false,
    'With keysFile: logs may have segments from before they had keys; else those are refused, for anybody could have put them there.',
  ),
  proposalBytesMax: bytes(
    'node',
    2 * MiB,
    1 * KiB,
    3 * MiB,
    'Largest proposal a node takes from its callers and clients.',
  ),
  proposalQueueMax: count(
    'node',
    65_536,
    1,
    10_000_000,
    'Proposals that may wait in a partition before more are refused with ERR_BUSY.',
  ),
  admissionMs: milliseconds(
    'node',
    100,
    0,
    60_000,
    'How long a write may wait for others before more are refused with ERR_BUSY, which says when to come back; 0: only proposalQueueMax counts.',
  ),
  flowControl: choice(
    'node',
    'rate',
    ['rate', 'pid'],
    'How a leader sizes its queue: by the rate at which it drains, or with a PID loop on top that takes room away while writes wait longer than `admissionMs`; `profile` chooses its gains.',
  ),
  selfTest: switched(
    'node',
    false,
    'clustor start begins with the checks of clustor selftest, and ends when one fails.',
  ),
  stateBytesMax: bytes(
    'node',
    0,
    0,
    1024 * GiB,
    'Memory of all state machines of a node before writes are refused with ERR_STATE_FULL; 0 is half of what the process may use.',
  ),
  slowMs: milliseconds(
    'node',
    100,
    1,
    600_000,
    'A write that takes longer is told with the stage and the node that it waited for.',
  ),
  logFormat: choice(
    'node',
    'text',
    ['text', 'json'],
    'How clustor start writes its log to standard error: sentences, or a JSON object a line.',
  ),
  metricsPartitionsMax: count(
    'node',
    500,
    0,
    100_000,
    'Partitions with metrics of their own; those with the most writes come first.',
  ),
  metricsPlain: switched(
    'node',
    true,
    'Whether everybody may read /metrics; otherwise it needs the role observer.',
  ),
  anchorWaitMs: milliseconds(
    'node',
    2_000,
    0,
    600_000,
    'How long a node that starts with data asks silent members how far its logs had come, before it takes part without their word.',
  ),
  readGate: choice(
    'node',
    'quorum',
    ['quorum', 'proven'],
    'What a linearizable read waits for: a quorum of its partition, or also a durability proof in `_control` of all that it shows.',
  ),
  proofMs: milliseconds(
    'node',
    10_000,
    50,
    3_600_000,
    'Pause between two durability proofs of a partition that is written to.',
  ),
  drainDelayMs: milliseconds(
    'node',
    0,
    0,
    600_000,
    'How long a node that was told to stop is not ready before it hands over what it leads: time for load balancers to see it.',
  ),
  shutdownTimeoutMs: milliseconds(
    'node',
    5_000,
    0,
    600_000,
    'Time a stopping node takes at most to hand over what it leads.',
  ),
} as const
