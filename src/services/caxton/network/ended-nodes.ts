import { connect } from 'node:net'

const everyMs = 500
const refusalsMin = 2

/** Knows which processes of this machine have ended. On loopback a refused connection is the kernel's word that nobody listens,
 *  so nobody has to wait until a lease runs out. What another machine refuses proves nothing: a firewall may have answered. */
export class EndedNodes {
  readonly #addressOf: (node: string) => string | null
  readonly #refusals = new Map<string, number>()
  readonly #timer: NodeJS.Timeout

  constructor(addressOf: (node: string) => string | null) {
    this.#addressOf = addressOf
    this.#timer = setInterval(() => this.#probeAll(), everyMs).unref()
  }

  has(node: string): boolean {
    if (!this.#refusals.has(node)) this.#refusals.set(node, 0)
    return (this.#refusals.get(node) ?? 0) >= refusalsMin
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #probeAll(): void {
    for (const node of this.#refusals.keys()) this.#probe(node)
  }

  #probe(node: string): void {
    const address = this.#addressOf(node)
    const url = address === null ? null : new URL(address)
    if (url?.hostname.startsWith('127.') !== true) return
    const socket = connect(Number(url.port), url.hostname)
    socket.once('connect', () => {
      this.#refusals.delete(node)
      socket.destroy()
    })
    socket.once('error', (error: NodeJS.ErrnoException) => {
      const isRefused = error.code === 'ECONNREFUSED'
      this.#refusals.set(node, isRefused ? (this.#refusals.get(node) ?? 0) + 1 : 0)
    })
  }
}
