import type { RouteOptions } from 'fastify'
import { errorTable } from '../../core/errors.js'
import { version } from '../../core/version.js'
import type { Operation } from './operations.js'
import { operations } from './operations.js'

/** The API as an OpenAPI 3.1 document: the routes that there are, with what `operations` says about them.
 *  @throws Error for a route that nobody described. */
export function openApi(routes: readonly RouteOptions[]): object {
  const paths: Record<string, Record<string, object>> = {}
  for (const route of routes) {
    const method = String(route.method)
    if (method === 'HEAD') continue
    const operation = operations[`${method} ${route.url}`]
    if (operation === undefined) throw new Error(`${method} ${route.url} is not described`)
    const path = operation.path ?? route.url.replace(/:(\w+)/g, '{$1}')
    paths[path] = { ...paths[path], [method.toLowerCase()]: describe(path, route, operation) }
  }
  return {
    openapi: '3.1.0',
    info: { title: 'craton', version, license: { name: 'Apache-2.0', identifier: 'Apache-2.0' } },
    paths,
    components: {
      schemas: { Problem: problem },
      securitySchemes: {
        key: { type: 'http', scheme: 'bearer' },
        certificate: { type: 'mutualTLS' },
      },
    },
  }
}

function describe(path: string, { config }: RouteOptions, operation: Operation): object {
  const { summary, query = {}, body, answer = {}, status = 200, answerType } = operation
  const access = config?.access ?? 'admin'
  const type = answerType ?? 'application/json'
  return {
    summary,
    'x-access': access,
    security: access === 'public' ? [{}] : [{ key: [] }, { certificate: [] }],
    parameters: [
      ...[...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => ({
        name,
        in: 'path',
        required: true,
        schema: { type: 'string' },
      })),
      ...Object.entries(query).map(([name, description]) => ({
        name,
        in: 'query',
        description,
        schema:
          operation.repeatable?.includes(name) === true
            ? { type: 'array', items: { type: 'string' } }
            : { type: 'string' },
      })),
    ],
    ...(body === undefined
      ? {}
      : { requestBody: { required: true, content: { 'application/json': { schema: body } } } }),
    responses: {
      [status]: { description: 'Done.', content: { [type]: { schema: answer } } },
      default: {
        description: 'A refusal.',
        content: {
          'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } },
        },
      },
    },
  }
}

const problem = {
  type: 'object',
  required: ['type', 'title', 'status', 'code', 'detail'],
  properties: {
    type: { type: 'string' },
    title: { type: 'string' },
    status: { type: 'integer' },
    code: { enum: Object.keys(errorTable) },
    detail: { type: 'string' },
    outcome: { enum: ['not-applied', 'unknown'] },
  },
}
