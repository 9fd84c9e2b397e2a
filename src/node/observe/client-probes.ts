import type { ClustorError, ErrorCode } from '../../base/errors.js'
import type { ClientAddressFacts } from '../../telemetry/facts.js'

interface Target {
  readonly node: string
  readonly address: string
}

export interface ClientProbePorts {
  readonly node: string
  /** The connected nodes that have a client address. */
  targets(): readonly Target[]
  /** @returns null if the address has answered. */
  probe(address: string): Promise<ClustorError | null>
}

interface Probed extends Target {
  dueMs: number
  failureCount: number
  error: string
}

/** Between two probes of an address. A first failure is confirmed sooner. */
const intervalMs = 5_000
const failureCountMin = 3
/** Each node probes those that follow it by name, so the work does not grow with the cluster. */
const targetsMax = 2
/** These come from the node itself, and have reasons of their own. */
const refusals: readonly ErrorCode[] = ['ERR_BUSY', 'ERR_CLOSED', 'ERR_CERTIFICATE']

/** Looks at other nodes as a client does. A node cannot see that its own client port is filtered. */
export class ClientProbes {
  readonly #ports: ClientProbePorts
  readonly #reached = new Set<string>()
  #probed: Probed[] = []

  constructor(ports: ClientProbePorts) {
    this.#ports = ports
  }

  facts(): ClientAddressFacts[] {
    return this.#probed
      .filter(({ failureCount }) => failureCount >= failureCountMin)
      .map(({ node, address, error }) => ({
        node,
        address,
        error,
        wasReachable: this.#reached.has(node),
      }))
  }

  async probeDue(): Promise<void> {
    const own = this.#ports.node
    const sorted = this.#ports.targets().toSorted((a, b) => (a.node < b.node ? -1 : 1))
    const ring = [
      ...sorted.filter(({ node }) => node > own),
      ...sorted.filter(({ node }) => node < own),
    ]
    this.#probed = ring.slice(0, targetsMax).map((target) => {
      const known = this.#probed.find(
        ({ node, address }) => node === target.node && address === target.address,
      )
      return known ?? { ...target, dueMs: 0, failureCount: 0, error: '' }
    })
    const due = this.#probed.filter(({ dueMs }) => dueMs <= performance.now())
    await Promise.all(due.map((target) => this.#probe(target)))
  }

  async #probe(target: Probed): Promise<void> {
    const error = await this.#ports.probe(target.address)
    if (isOwnShortage(error)) {
      target.dueMs = performance.now() + intervalMs
      return
    }
    const hasAnswered = error === null || refusals.includes(error.code)
    if (hasAnswered) this.#reached.add(target.node)
    target.failureCount = hasAnswered ? 0 : target.failureCount + 1
    target.error = error?.message ?? ''
    if (hasAnswered || target.failureCount >= failureCountMin)
      target.dueMs = performance.now() + intervalMs
  }
}

/** A node without descriptors has sent nothing, and so has learned nothing about its target. */
function isOwnShortage(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, cause } = error as NodeJS.ErrnoException
  return code === 'EMFILE' || code === 'ENFILE' || isOwnShortage(cause)
}
