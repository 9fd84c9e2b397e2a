import type { FastifyInstance } from 'fastify'
import type { Host } from '../host/host.js'
import { Endpoint } from './endpoint.js'
import { sendWebResponse, toWebRequest } from './web-request.js'

/** `/mcp`: the agents' tools, prompts and resources for any MCP client. */
export function mcpRoutes(host: Host, app: FastifyInstance): void {
  const endpoint = new Endpoint(host)
  app.route({
    method: ['GET', 'POST', 'DELETE'],
    url: '/mcp',
    handler: async (request, reply) =>
      sendWebResponse(reply, await endpoint.serve(toWebRequest(request, reply), request.body)),
  })
  app.addHook('preClose', () => endpoint.close())
}
