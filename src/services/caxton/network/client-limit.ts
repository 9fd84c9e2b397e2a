import { finished } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import { CaxtonError } from '../base/errors.js'

const clientRequestsMax = 2_048

/** Leases, forwarded turns and operators share the listener with clients. If waiting clients could fill it, their turns would never commit. */
export const adminRequestsMax = clientRequestsMax + 1_024

/** Limits the requests in progress on the routes of a scope. */
export function limitClients(app: FastifyInstance): void {
  let count = 0
  app.addHook('onRequest', (_request, reply, done) => {
    if (count >= clientRequestsMax) {
      const message = `this node has ${clientRequestsMax} client requests in progress`
      done(new CaxtonError('ERR_BUSY', 503, message, { help: 'try again, or use another node' }))
      return
    }
    count += 1
    finished(reply.raw, () => (count -= 1))
    done()
  })
}
