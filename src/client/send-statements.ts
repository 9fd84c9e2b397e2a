import type { ReplyPage, StatementsRequest } from '../machine/entries/sql-partition.js'
import { systemTimers } from '../os/timers.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import { writeOperate } from '../transport/wire/client-codec.js'
import { decodePlain } from '../transport/wire/control-codec.js'
import { bodyBytesMax } from '../transport/wire/frame-types.js'
import type { RepeatableRequest, RequestQueue } from './request-queue.js'

/** Sends the operation `statements` to a partition's leader. `begin` and `take-turn` wait for other transactions, so they must not hold up their requests. */
export async function sendStatements(
  { requests, polls }: { readonly requests: RequestQueue; readonly polls: RequestQueue },
  partition: string,
  request: StatementsRequest,
  options: CallOptions,
): Promise<ReplyPage> {
  const write: RepeatableRequest['write'] = (writer, tag, sent) => {
    const timeoutMs = Math.max(1, Math.ceil(sent.timeLeftMs(systemTimers.now())))
    writeOperate(writer, tag, {
      ...request,
      ...(request.step === 'query' && { timeoutMs }),
      operation: 'statements',
    })
  }
  const userCode = request.step === 'query' ? (): string => 'an SQL query' : undefined
  const queue = request.step === 'begin' || request.step === 'take-turn' ? polls : requests
  const { payload } = await queue.send({ partition, write, userCode }, options)
  return decodePlain(payload, bodyBytesMax) as ReplyPage
}
