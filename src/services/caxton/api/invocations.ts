import type { FastifyInstance } from 'fastify'
import { CaxtonError, gateClosed } from '../base/errors.js'
import { isRecord, isText } from '../base/json.js'
import type { Host } from '../host/host.js'
import { cancelInvocation, readInvocation, signalInvocation } from '../invocations/control.js'
import {
  allInvocations,
  detailsOf,
  refOf,
  rowOf,
  settledStatuses,
  statusOf,
  statuses,
} from '../invocations/report.js'
import { isAtLeast, recordsGate } from '../state/commands.js'
import { invocationId } from '../state/invocations.js'
import { readTimeout } from './messages.js'
import { needed } from './operations.js'

type Query = Partial<Record<'agent' | 'status' | 'after', string | string[]>>

const pageSize = 1_000

/** Invocations for operators: list, inspect, cancel. */
export function invocationRoutes(host: Host, app: FastifyInstance): void {
  app.get<{ Querystring: Query }>('/v1/invocations', ({ query }) => {
    const [status, after] = [readStatus(query.status), String(query.after ?? '')]
    const { machine } = host
    const isWanted = (given: string): boolean =>
      status === undefined ? settledStatuses.every((each) => each !== given) : given === status
    const rows = allInvocations(machine, query.agent?.toString())
      .filter((found) => isWanted(statusOf(machine, found)))
      .map((found) => rowOf(machine, found))
      .filter(({ id }) => id > after)
      .sort((left, right) => (left.id < right.id ? -1 : 1))
    const next = rows.length > pageSize ? rows[pageSize - 1]?.id : null
    return { invocations: rows.slice(0, pageSize), next }
  })
  app.get<{ Params: { '*': string } }>('/v1/invocations/*', ({ params: { '*': id } }) =>
    detailsOf(host.machine, readInvocation(host.machine, id)),
  )
  app.post('/v1/invocations/cancel', async ({ body }) => {
    const force = isRecord(body) && body.force === true
    return { id: await cancelInvocation(host, await readCurrentId(host, body), { force }) }
  })
}

/** Signals and results, for clients. */
export function clientInvocationRoutes(host: Host, app: FastifyInstance): void {
  app.post<{ Body: { timeout_ms?: unknown } }>('/v1/invocations/result', async ({ body }) => {
    const id = await readCurrentId(host, body)
    if (!isAtLeast(host.format, 4)) throw gateClosed(`${id}: results need`, recordsGate)
    const { machine, delivery } = host
    const ref = refOf(readInvocation(machine, id))
    const question = machine.post.records?.find(ref) ?? {
      message_id: ref.message,
      receiver: ref.address,
    }
    const reply = await delivery.router
      .result(question, readTimeout(body.timeout_ms))
      .catch((error: unknown) => {
        if (error instanceof CaxtonError && error.code === 'ERR_NO_ANSWER') return null
        throw error
      })
    const ownId = invocationId(ref)
    return { id: ownId, status: statusOf(machine, readInvocation(machine, ownId)), reply }
  })
  app.post('/v1/invocations/signal', async ({ body }) => ({
    id: await signalInvocation(host, await readCurrentId(host, body), body as object),
  }))
}

/** Another node may just have accepted the message, so this one catches up before it looks for it. */
async function readCurrentId(host: Host, body: unknown): Promise<string> {
  const id = needed('id', isRecord(body) && isText(body.id) ? body.id : undefined)
  await host.partition.read(() => 0, { anywhere: true })
  return id
}

function readStatus(given: Query['status']): string | undefined {
  if (given === undefined || statuses.some((status) => status === given)) return given?.toString()
  throw new CaxtonError('ERR_STATUS', 400, `there is no status ${String(given)}`, {
    help: `use one of ${statuses.join(', ')}`,
  })
}
