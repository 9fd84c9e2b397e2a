import { keysOf, warnUnknown } from '../options/check.js'
import type { AnyDefinition, MachineHandle } from '../machine/handle.js'
import { partitionOfHandle, processName, readSettingsOf } from './sessions/handle-arguments.js'
import type { SqlReadOptions } from './sessions/handle-arguments.js'
import { HranaServer } from './hrana/hrana-server.js'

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
 *  Pragmas belong to the result, so call it once for each client.
 *  @param handle of a `defineDatabase` partition, from `node.replicate` or `client.machine`.
 *  @throws ERR_INVALID_ARGUMENT for anything else. */
export function libsql(
  handle: MachineHandle<AnyDefinition>,
  options: SqlReadOptions = {},
): LibsqlConfig {
  // Programs that predate the options may pass anything there, as `handles.map(libsql)` does.
  const given = Object(options) as SqlReadOptions
  warnUnknown('libsql', given, keysOf<SqlReadOptions>({ staleMs: 0, localTransactions: 0 }))
  const server = new HranaServer(partitionOfHandle(handle), {
    // Programs that predate that option rely on reading only commits.
    ...readSettingsOf(given, { localTransactions: 'after-commits' }),
    hasOneClient: true,
  })
  const client = processName()
  return {
    url: 'http://clustor.invalid',
    concurrency: 1_024,
    fetch: async (request) => {
      const { pathname } = new URL(request.url)
      const { status, body } = await server.answer(
        request.method,
        pathname,
        await request.text(),
        client,
      )
      return new Response(body, { status, headers })
    },
  }
}
