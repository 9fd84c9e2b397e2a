import type { FastifyInstance } from 'fastify'
import type { Host } from '../host/host.js'
import { CaxtonError } from '../base/errors.js'

/** Certificates of all nodes: when they expire, and new ones for keys that stay on the nodes. */
export function securityRoutes(host: Host, app: FastifyInstance): void {
  app.get('/v1/security/certs', () => host.reports.gather('certificate'))
  app.post('/v1/security/certs/requests', () => host.reports.gather('certificate-request'))
  app.post<{ Body: { node: string; certificate: string } }>(
    '/v1/security/certs/install',
    async ({ body }) => {
      const { node, certificate } = body
      const answer = await host.reports.gather(
        'certificate-install',
        { certificate },
        { only: node },
      )
      if (answer.silent[0] === undefined) return answer
      throw new CaxtonError(
        'ERR_CERTIFICATE',
        409,
        `${node} has not installed its new certificate: ${answer.silent[0].reason}`,
        { help: 'check --ca-cert and --ca-key, then run `caxton security rotate-certs` again' },
      )
    },
  )
}
