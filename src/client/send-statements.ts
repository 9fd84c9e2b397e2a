import type { OptionsOf } from '../config/options.js'
import { clientRows } from '../config/options/client.js'
import { nodeRows } from '../config/options/node.js'
import type { ReplyPage, StatementsRequest } from '../machine/entries/sql-partition.js'
import { systemTimers } from '../os/timers.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import { writeOperate } from '../transport/wire/client-codec.js'
import { decodePlain } from '../transport/wire/control-codec.js'
import type { ControlMap } from '../transport/wire/control-codec.js'
import { bodyBytesMax } from '../transport/wire/frame-types.js'
import type { RepeatableRequest, RequestQueue } from './request-queue.js'
import { chunkBytesMax, sendInChunks } from './statement-chunks.js'

interface Queues {
  readonly requests: RequestQueue
  readonly polls: RequestQueue
}

/** A node's own client knows the cluster's time limits. Any other assumes the defaults. */
type Settings = OptionsOf<'client'> & Partial<OptionsOf<'node'>>

type FrameOptions = CallOptions & Pick<RepeatableRequest, 'overtimeMs'>

/** The leader ends a wait for the write lock, and this allows for an election before it. */
const electionMarginMs = 10_000

/** Sends the operation `statements` to a partition's leader. */
export function sendStatements(
  queues: Queues,
  partition: string,
  request: StatementsRequest,
  options: CallOptions,
  settings: Settings,
): Promise<ReplyPage> {
  const timed =
    options.timeoutMs === undefined ? { ...options, ...timeLimitsOf(request, settings) } : options
  if ((request.step !== 'query' && request.step !== 'run') || request.data.length <= chunkBytesMax)
    return sendFrame(queues, partition, { ...request }, timed)
  return sendInChunks({ ...request }, request.data, (frame) =>
    sendFrame(queues, partition, frame, timed),
  )
}

function timeLimitsOf({ step }: StatementsRequest, settings: Settings): FrameOptions {
  const {
    requestTimeoutMs,
    transactionWaitMs = nodeRows.transactionWaitMs.default,
    transactionMsMax = nodeRows.transactionMsMax.default,
  } = settings
  if (step === 'begin')
    return { timeoutMs: Math.max(requestTimeoutMs, transactionWaitMs + electionMarginMs) }
  // A statement may take its transaction's whole time, unless the program has chosen a timeout.
  const isDefault = requestTimeoutMs === clientRows.requestTimeoutMs.default
  return step === 'run' && isDefault
    ? { overtimeMs: Math.max(0, transactionMsMax - requestTimeoutMs) }
    : {}
}

/** `begin` and `take-turn` wait for other transactions, so they must not hold up their requests. */
async function sendFrame(
  { requests, polls }: Queues,
  partition: string,
  request: ControlMap,
  options: FrameOptions,
): Promise<ReplyPage> {
  const { step } = request
  const { overtimeMs = 0 } = options
  let fields = request
  const write: RepeatableRequest['write'] = (writer, tag, sent) => {
    const timeoutMs = Math.max(1, Math.ceil(sent.timeLeftMs(systemTimers.now())))
    writeOperate(writer, tag, {
      ...fields,
      ...(step === 'query' && { timeoutMs }),
      operation: 'statements',
    })
    if (step !== 'begin') return
    // Its statements may be what has stopped the last leader.
    const { data: _data, ...plain } = request
    fields = plain
  }
  const userCode = step === 'query' ? (): string => 'an SQL query' : undefined
  const queue = step === 'begin' || step === 'take-turn' ? polls : requests
  const { payload } = await queue.send({ partition, write, userCode, overtimeMs }, options)
  return decodePlain(payload, bodyBytesMax) as ReplyPage
}
