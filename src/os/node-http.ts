import type * as Http from 'node:http'

/** Use this instead of importing `node:http`. An import evaluates every export, and `WebSocket` is one of them.
 *  That loads undici, which takes about 5 MB and delays the start. */
export const nodeHttp = (): typeof Http => process.getBuiltinModule('node:http')
