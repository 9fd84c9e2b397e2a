import { invalidArgument } from '../base/values.js'
import type { AnyDefinition, MachineHandle } from '../machine/handle.js'
import { HranaServer } from './hrana/hrana-server.js'
import { sqlPartition } from '../machine/entries/sql-partition.js'
import type { SqlPartition } from '../machine/entries/sql-partition.js'

/** The options of libSQL's `createClient`, and of the libraries that pass them on. */
export interface LibsqlConfig {
  /** A placeholder. Nothing connects to it. */
  readonly url: string
  /** Answers the client's requests within this process. */
  readonly fetch: (request: Request) => Promise<Response>
  /** Raises the client's limit of 20 requests, under which a read would wait behind writes that wait for a transaction. */
  readonly concurrency: number
}

const headers = { 'content-type': 'application/json' }

/** Lets libSQL's client, and the libraries that use it, run SQL on a database: docs/guide/sql-libraries.md.
 *  @param handle of a `defineDatabase` partition, from `node.replicate` or `client.machine`.
 *  @throws ERR_INVALID_ARGUMENT for anything else. */
export function libsql(handle: MachineHandle<AnyDefinition>): LibsqlConfig {
  const partition = (handle as { [sqlPartition]?: SqlPartition } | null)?.[sqlPartition]
  if (partition === undefined) {
    const expected =
      'what node.replicate or client.machine resolves to for a result of defineDatabase'
    throw invalidArgument('handle', handle, expected)
  }
  const server = new HranaServer(partition)
  return {
    url: 'http://clustor.invalid',
    concurrency: 1_024,
    fetch: async (request) => {
      const { pathname } = new URL(request.url)
      const { status, body } = await server.answer(request.method, pathname, await request.text())
      return new Response(body, { status, headers })
    },
  }
}
