/** Parses JSON bodies. `JSON.parse` blocks the thread of Raft for seconds on megabytes of brackets, so they are counted first. */
import { isUtf8 } from 'node:buffer'
import type { FastifyInstance } from 'fastify'
import { CaxtonError } from '../base/errors.js'
import { depthMax } from '../base/json.js'
import { quoteLongIntegers } from '../base/long-integers.js'

/** Content has its own, lower limit; this leaves room for whatever encloses it. */
const bodyDepthMax = 10 * depthMax
const structuresMax = 1_000_000

const quote = 0x22
const colon = 0x3a
const backslash = 0x5c
const [openArray, closeArray] = [0x5b, 0x5d]
const [openObject, closeObject] = [0x7b, 0x7d]

export function parseJsonBodies(app: FastifyInstance): void {
  const parse = app.getDefaultJsonParser('error', 'error')
  app.removeContentTypeParser('application/json')
  app.addContentTypeParser(
    'application/json',
    { parseAs: 'buffer' },
    (request, body: Buffer, done) => {
      const refusal = checkJsonBody(body)
      if (refusal !== null) done(refusal)
      // Some clients, such as Python's MCP SDK, send their content type with every request.
      else if (body.length === 0 && request.method === 'DELETE') done(null, undefined)
      else return parse(request, quoteLongIntegers(body.toString()), done)
    },
  )
}

/** One pass over bytes that may be invalid JSON; syntax errors are left to the parser. */
function checkJsonBody(body: Buffer): CaxtonError | null {
  if (!isUtf8(body)) return new CaxtonError('ERR_ENCODING', 400, 'the body is not valid UTF-8')
  let [depth, structures] = [0, 0]
  for (let at = 0; at < body.length; at++) {
    const byte = body[at]
    if (byte === quote) at = endOfString(body, at)
    else if (byte === closeArray || byte === closeObject) depth -= 1
    else if (byte === colon || byte === openArray || byte === openObject) {
      if (++structures > structuresMax) return tooMany()
      if (byte !== colon && ++depth > bodyDepthMax) return tooDeep()
    }
  }
  return null
}

function endOfString(body: Buffer, start: number): number {
  for (let end = body.indexOf(quote, start + 1); end >= 0; end = body.indexOf(quote, end + 1)) {
    let before = end - 1
    while (body[before] === backslash) before -= 1
    if ((end - before) % 2 === 1) return end
  }
  return body.length
}

const tooMany = (): CaxtonError =>
  new CaxtonError(
    'ERR_TOO_LARGE',
    413,
    `the body has more than ${structuresMax} arrays, objects and keys`,
    {
      help: 'send fewer messages at a time, or put large data into a string',
    },
  )

const tooDeep = (): CaxtonError =>
  new CaxtonError('ERR_INVALID_MESSAGE', 400, `the body is nested more than ${depthMax} deep`)
