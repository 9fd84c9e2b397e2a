import type { Credentials } from 'clustor/security'
import type { RelayedCode } from '../base/error-codes.js'
import { CaxtonError } from '../base/errors.js'
import { HttpCaller } from './http-call.js'

const timeoutMs = 5_000

/** Calls to the other nodes, over their API addresses. */
export class Peers {
  readonly self: string
  readonly #addressOf: (node: string) => string | null
  readonly #headers: Readonly<Record<string, string>>
  #caller = new HttpCaller()

  constructor(
    self: string,
    addressOf: (node: string) => string | null,
    headers: Readonly<Record<string, string>>,
  ) {
    this.self = self
    this.#addressOf = addressOf
    this.#headers = headers
  }

  /** Presents the node's current certificate from now on. */
  useCredentials(credentials: Credentials | null): void {
    this.#caller = new HttpCaller(credentials)
  }

  close(): void {
    this.#caller.close()
  }

  /** Posts JSON to a node's `/v1/peer/PATH`.
   *  @throws CaxtonError ERR_UNREACHABLE when nobody answers, else what the node said. */
  async call<Result>(
    node: string,
    path: string,
    body: unknown,
    options: { readonly timeoutMs?: number } = {},
  ): Promise<Result> {
    const address = this.#addressOf(node)
    if (address === null) throw unreachable(node, 'its address is not known')
    return this.callAddress(node, address, path, body, options)
  }

  /** The same for a node that does not belong to the cluster yet. */
  async callAddress<Result>(
    node: string,
    address: string,
    path: string,
    body: unknown,
    options: { readonly timeoutMs?: number } = {},
  ): Promise<Result> {
    const given = { headers: this.#headers, timeoutMs: options.timeoutMs ?? timeoutMs }
    const { status, body: answer } = await this.#caller
      .post(`${address}/v1/peer/${path}`, body, given)
      .catch((error: unknown) => {
        throw unreachable(node, reasonOf(error))
      })
    if (status < 300) return answer as Result
    const { code = 'ERR_PEER', error = 'it refused', help = null } = answer as PeerRefusal
    throw new CaxtonError(code as RelayedCode, status, error, { help })
  }
}

interface PeerRefusal {
  readonly code?: string
  readonly error?: string
  readonly help?: string | null
}

const unreachable = (node: string, reason: string): CaxtonError =>
  new CaxtonError('ERR_UNREACHABLE', 503, `${node} does not answer: ${reason}`, {
    details: reason,
  })

/** `fetch` hides the reason in the cause, and the `code` of a DOMException is a number. */
export function reasonOf(error: unknown): string {
  const { cause, name, message, code } = error as Error & { code?: unknown }
  if (name === 'TimeoutError') return 'timed out'
  if (cause instanceof Error) return reasonOf(cause)
  return typeof code === 'string' ? code : message
}
