import type { FastifyInstance } from 'fastify'
import { CaxtonError } from '../base/errors.js'
import { isRecord, isText } from '../base/json.js'
import type { Host } from '../host/host.js'
import {
  cancelInvocation,
  noInvocation,
  resolveInvocation,
  signalInvocation,
} from '../invocations/control.js'
import { allInvocations, detailsOf, idOf, rowOf, statuses } from '../invocations/report.js'
import { findInvocation, parseInvocationId } from '../state/invocations.js'
import { needed } from './operations.js'

type Query = Partial<Record<'agent' | 'status' | 'after', string | string[]>>

const pageSize = 1_000

/** Invocations for operators: list, inspect, cancel. */
export function invocationRoutes(host: Host, app: FastifyInstance): void {
  app.get<{ Querystring: Query }>('/v1/invocations', ({ query }) => {
    const [status, after] = [readStatus(query.status), String(query.after ?? '')]
    const rows = allInvocations(host.machine, query.agent?.toString())
      .map(rowOf)
      .filter((row) => row.id > after && row.status === (status ?? row.status))
      .sort((left, right) => (left.id < right.id ? -1 : 1))
    const next = rows.length > pageSize ? rows[pageSize - 1]?.id : null
    return { invocations: rows.slice(0, pageSize), next }
  })
  app.get<{ Params: { '*': string } }>('/v1/invocations/*', ({ params: { '*': id } }) => {
    const { machine } = host
    const live = resolveInvocation(machine, id)
    const found =
      (live && findInvocation(machine.residents, live)) ??
      allInvocations(machine, parseInvocationId(id)?.address ?? id).find(
        (each) => idOf(each) === id,
      )
    if (found === undefined) throw noInvocation(id)
    return detailsOf(found)
  })
  app.post('/v1/invocations/cancel', async ({ body }) => {
    const force = isRecord(body) && body.force === true
    return { id: await cancelInvocation(host, await readCurrentId(host, body), { force }) }
  })
}

/** Signals, for clients. */
export function signalRoutes(host: Host, app: FastifyInstance): void {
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
