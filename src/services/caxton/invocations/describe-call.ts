/** Reduces a call to what the journal keeps of it. Recorded digests depend on this file, so its output must not change. */
import { createHash } from 'node:crypto'
import { isRecord } from '../base/json.js'
import type { Call } from '../sandbox/protocol.js'
import { askPrefix } from '../state/call-answers.js'
import type { CallEntry } from '../state/journal.js'

const targetCharactersMax = 300
const excerptCharactersMax = 240

export type CallDescription = Pick<CallEntry, 'target' | 'digest' | 'excerpt' | 'contentDigest'>

export function describeCall(call: Call): CallDescription {
  const [target, content] = partsOf(call)
  const whole = content + (call.op === 'fetch' ? (call.base64 ?? '') : '')
  const excerpt = shorten(content)
  // How long a call is retried or awaited does not change what it does.
  const request = {
    ...call,
    id: undefined,
    retry: undefined,
    timeoutMs: undefined,
    cancelWithCaller: undefined,
  }
  return {
    target: target.length <= targetCharactersMax ? target : `${shorten(target)} ${hash(target)}`,
    digest: hash(JSON.stringify(request)),
    excerpt: excerpt === '' ? undefined : excerpt,
    contentDigest: excerpt === whole ? undefined : hash(whole),
  }
}

/** What makes two calls the same. Headers are left out, because they carry tokens and signatures that expire. */
export const identityOf = (call: Call): string =>
  JSON.stringify([...partsOf(call), call.op === 'fetch' ? call.base64 : null])

/** The idempotency key of a step, and the id of its question, in a journal of format 3. It does not reveal the seed. */
export const keyOf = (seed: string, step: number, { op }: Call): string =>
  `${op === 'ask' ? askPrefix : 'call-'}${hash(`key ${seed}`)}-${step}`

/** A call as an operator reads it. */
export const callText = ({ target, excerpt }: CallDescription): string =>
  excerpt === undefined ? target : `${target} ${excerpt}`

function partsOf(call: Call): [target: string, content: string] {
  switch (call.op) {
    case 'fetch':
      return fetchParts(call)
    case 'ask':
      return [`ask ${call.to}`, JSON.stringify(call.content)]
    case 'sleep':
      return ['sleep', `${call.ms} ms`]
    case 'signal':
      return [`signal ${call.name}`, '']
    case 'remote':
      return call.protocol === 'mcp'
        ? [`mcp ${call.url} ${call.tool}`, JSON.stringify(call.arguments ?? null)]
        : [`a2a ${call.url}`, JSON.stringify(call.content ?? null)]
    case 'sample':
    case 'elicit':
      return [call.op, JSON.stringify(call.params)]
  }
}

/** The agent's own idempotency key belongs to the target: a replay may change the content of a request, but never its key. */
function fetchParts(call: Extract<Call, { op: 'fetch' }>): [target: string, content: string] {
  const [path = '', query] = call.url.split(/(?=\?)(.*)/s)
  const [, key] =
    Object.entries(isRecord(call.headers) ? call.headers : {}).find(
      ([name]) => name.toLowerCase() === 'idempotency-key',
    ) ?? []
  const target = `${call.method} ${path}${key === undefined ? '' : ` (key ${JSON.stringify(key)})`}`
  const body = call.base64 === undefined ? call.body : '(binary)'
  return [target, [query, body].filter(Boolean).join(' ')]
}

const shorten = (text: string): string =>
  text.length <= excerptCharactersMax
    ? text
    : `${text.slice(0, excerptCharactersMax / 2)}…${text.slice(-excerptCharactersMax / 2)}`

const hash = (text: string): string =>
  createHash('sha256').update(text).digest('base64url').slice(0, 24)
