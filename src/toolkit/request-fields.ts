/** The one check of the fields of HTTP requests. Released programs may send unknown ones, so they get a warning and no refusal. */
import type { IncomingHttpHeaders } from 'node:http'
import { printable } from '../base/control-characters.js'
import { nearMiss } from '../base/near-miss.js'
import { warnOnce } from '../options/check.js'

/** The part of JSON Schema that names fields. An object may have any field if it has no `properties`, or `additionalProperties`. */
export interface FieldSchema {
  /** The known fields of an object. */
  readonly properties?: Readonly<Record<string, FieldSchema>>
  /** Any value but undefined allows further fields. */
  readonly additionalProperties?: unknown
  /** The schema of each element of an array. */
  readonly items?: FieldSchema
}

/** What one route reads of a request. */
export interface RouteFields {
  /** The names of its query parameters. Default: none. */
  readonly query?: readonly string[] | undefined
  /** Default: it reads no body. `{}` checks nothing, for a body that is data or that the route checks itself. */
  readonly body?: FieldSchema | undefined
  /** Another protocol defines the response, so only the header carries warnings. */
  readonly isForeign?: boolean
}

/** What is used of Fastify's request. */
export interface CheckedRequest {
  /** The HTTP method. */
  readonly method: string
  /** `url` is the pattern of the route. */
  readonly routeOptions: { readonly url?: string | undefined }
  /** The parsed query parameters. */
  readonly query: unknown
  /** Parsed JSON, or the text or bytes that were sent. */
  readonly body: unknown
}

/** What is used of Fastify's reply. */
export interface CheckedReply {
  /** The underlying response of Node.js. A header that is set on it is also sent with a streamed reply. */
  readonly raw: { setHeader(name: string, value: string): unknown }
}

/** The response header with the warnings, as a JSON array of strings in ASCII. */
export const warningsHeader = 'clustor-warnings'

/** These bound the header, which proxies limit to a few KiB. */
const warningsMax = 4
const nameLengthMax = 40
/** A longer body that its route does not read is not parsed for a warning. */
const ignoredBytesMax = 64 * 1024

interface Check {
  readonly route: RouteFields
  readonly reply: CheckedReply
  readonly warnings: Set<string>
}

/** The schema of an object with these fields. @param nested further fields, whose own fields are checked too. */
export const objectWith = (
  names: readonly string[],
  nested: Readonly<Record<string, FieldSchema>> = {},
): FieldSchema => ({
  properties: { ...Object.fromEntries(names.map((name) => [name, {}])), ...nested },
})

const checks = new WeakMap<CheckedRequest, Check>()

/** Fastify's hooks, by name, that warn of unknown fields: in a header, and under `warnings` in a response that is an object.
 *  @param routeOf gets a method and a pattern, as in `GET /v1/agents/:name`. A route that it does not know takes no field. */
export function requestFieldHooks(routeOf: (route: string) => RouteFields | undefined): {
  preHandler: (request: CheckedRequest, reply: CheckedReply, done: () => void) => void
  preSerialization: (
    request: CheckedRequest,
    reply: unknown,
    payload: unknown,
    done: (error: null, payload: unknown) => void,
  ) => void
} {
  return {
    preHandler: (request, reply, done) => {
      const { method, routeOptions, query, body } = request
      const route = routeOf(`${method === 'HEAD' ? 'GET' : method} ${routeOptions.url ?? ''}`) ?? {}
      const check = { route, reply, warnings: new Set<string>() }
      checks.set(request, check)
      findUnknown(query, objectWith(route.query ?? []), {
        noun: 'query parameter',
        path: '',
        check,
      })
      checkBodyFields(request, route.body === undefined ? parseIgnored(body) : body)
      done()
    },
    preSerialization: (request, _reply, payload, done) => {
      done(null, withWarnings(payload, checks.get(request)))
    },
  }
}

/** For a route that parses its body itself, after the hooks of `requestFieldHooks`. */
export function checkBodyFields(request: CheckedRequest, body: unknown): void {
  const check = checks.get(request)
  if (check === undefined) return
  findUnknown(body, check.route.body ?? objectWith([]), { noun: 'field', path: '', check })
  if (check.warnings.size === 0) return
  const escape = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  const value = JSON.stringify([...check.warnings]).replaceAll(/[^ -~]/g, escape)
  check.reply.raw.setHeader(warningsHeader, value)
}

/** For clients: emits each warning of a response as a process warning, once. */
export function emitResponseWarnings(headers: IncomingHttpHeaders): void {
  const header = headers[warningsHeader]
  const warnings = typeof header === 'string' ? parseJson(header) : null
  if (!Array.isArray(warnings)) return
  for (const warning of warnings) warnOnce(printable(String(warning)), 'CLUSTOR_UNKNOWN_FIELD')
}

function findUnknown(
  value: unknown,
  { properties, additionalProperties, items }: FieldSchema,
  place: { readonly noun: string; readonly path: string; readonly check: Check },
): void {
  const { noun, path, check } = place
  if (Array.isArray(value) && items !== undefined) {
    const inner = { ...place, path: `${path}[]` }
    for (const item of value) findUnknown(item, items, inner)
  }
  if (properties === undefined || !isObject(value)) return
  for (const name of Object.keys(value)) {
    if (check.warnings.size >= warningsMax) return
    const schema = Object.hasOwn(properties, name) ? properties[name] : undefined
    const prefix = path === '' ? '' : `${path}.`
    if (schema === undefined) {
      if (additionalProperties === undefined)
        check.warnings.add(describe(noun, prefix, name, Object.keys(properties)))
    } else if ((schema.properties ?? schema.items) !== undefined)
      findUnknown(value[name], schema, { ...place, path: prefix + name })
  }
}

function describe(noun: string, prefix: string, name: string, known: readonly string[]): string {
  const shown = name.length > nameLengthMax ? `${name.slice(0, nameLengthMax)}...` : name
  const finding = `the ${noun} ${printable(JSON.stringify(prefix + shown))} is unknown, and was ignored`
  if (known.length === 0) return `${finding}; this route takes none`
  const meant = nearMiss(shown, known)
  return `${finding}; ${meant === null ? `known are ${known.join(', ')}` : `did you mean ${meant}?`}`
}

function withWarnings(payload: unknown, check: Check | undefined): unknown {
  if (check === undefined || check.warnings.size === 0 || check.route.isForeign === true)
    return payload
  if (!isObject(payload)) return payload
  const { warnings = [] } = payload
  if (!Array.isArray(warnings)) return payload
  return { ...payload, warnings: [...(warnings as unknown[]), ...check.warnings] }
}

function parseIgnored(body: unknown): unknown {
  if (typeof body !== 'string' && !Buffer.isBuffer(body)) return body
  return body.length > ignoredBytesMax ? null : parseJson(body.toString())
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

/** Arrays and bytes have no fields. */
const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !Buffer.isBuffer(value)
