import { argumentsOf, typeOfArgument } from '../control-plane/call-arguments.js'
import { packageVersion } from '../telemetry/package-version.js'
import type { Route } from './route.js'

/** The routes as an OpenAPI 3.1 document. */
export function openApi(routes: readonly Route[]): object {
  const paths = new Map<string, Record<string, object>>()
  for (const route of routes) {
    const path = route.path.replace(/:(\w+)(::)?/g, (_, name: string, verb?: string) =>
      verb === undefined ? `{${name}}` : `{${name}}:`,
    )
    paths.set(path, { ...paths.get(path), [route.method]: operationOf(route) })
  }
  return {
    openapi: '3.1.0',
    info: { title: 'clustor', version: packageVersion },
    paths: Object.fromEntries(paths),
    components: { schemas: { Error: errorSchema } },
  }
}

const operationOf = ({ path, method, role, summary, call = '' }: Route): object => ({
  summary,
  'x-role': role,
  parameters: [
    ...[...path.matchAll(/:(\w+)/g)]
      // The verb behind a parameter has two colons, and is part of the path.
      .filter(({ index }) => path[index - 1] !== ':')
      .map(([, name]) => ({ name, in: 'path', required: true, schema: { type: 'string' } })),
    ...(method === 'get' ? [] : [idempotencyKey]),
  ],
  ...(method === 'post' ? { requestBody: bodyOf(path, call) } : {}),
  responses: {
    '2XX': { description: 'What the summary says.' },
    default: {
      description: 'A refusal.',
      content: { 'application/json': { schema: { $ref: '#/components/schemas/Error' } } },
    },
  },
})

/** The arguments of the call that the path does not hold. The older routes have spellings of their own. */
function bodyOf(path: string, call: string): object {
  const { all, required } = argumentsOf(path.startsWith('/v1/') ? call : '')
  const isInBody = (name: string): boolean => !path.includes(`/:${name}`)
  const properties = all
    .filter(isInBody)
    .map((name) => [name, { type: typeOfArgument(name) }] as const)
  const schema = {
    type: 'object',
    required: required.filter(isInBody),
    properties: Object.fromEntries(properties),
  }
  return { required: schema.required.length > 0, content: { 'application/json': { schema } } }
}

const idempotencyKey = {
  name: 'Idempotency-Key',
  in: 'header',
  description: 'A repetition with the same key has no second effect, for a day.',
  schema: { type: 'string' },
}

const errorSchema = {
  type: 'object',
  properties: {
    error: {
      type: 'object',
      required: ['code', 'message', 'retryable', 'outcome'],
      properties: {
        code: { type: 'string' },
        message: { type: 'string' },
        retryable: { type: 'boolean' },
        outcome: { enum: ['not-applied', 'unknown'] },
        fields: { type: 'object' },
        help: { type: ['string', 'null'] },
      },
    },
  },
}
