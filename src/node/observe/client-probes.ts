/** Connects to other nodes as a client does, because a node cannot see that its own client port is filtered.
 *  The nodes share their results on the datagram channel `_probes` (docs/reference/peer-protocol.md). */
import type { ClustorError, ErrorCode } from '../../base/errors.js'
import type { Fitness } from '../../replica/loop/replacement-decision.js'
import type { ClientAddressFacts, LossyLinkFacts } from '../../telemetry/facts.js'
import { SettingExchange } from '../../telemetry/setting-exchange.js'
import type { SettingPorts } from '../../telemetry/setting-exchange.js'

interface Target {
  readonly node: string
  readonly address: string
}

export interface ClientProbePorts extends Pick<SettingPorts, 'node' | 'peers' | 'channel'> {
  /** The connected nodes that have a client address. */
  targets(): readonly Target[]
  /** @returns null if the address has answered. */
  probe(address: string, paddingBytes: number): Promise<ClustorError | null>
}

interface Probed extends Target {
  dueMs: number
  failureCount: number
  error: string
  /** Whether the next probe is larger than a packet. It is after each answer; if it times out, a small one tells whether the size was to blame. */
  isLargeDue: boolean
  /** Large probes in a row that have timed out between small ones that were answered. */
  droppedCount: number
}

/** `failing`: not confirmed yet. `lost`: it has answered earlier. `closed`: it never has, which may be on purpose.
 *  `exhausted`: what a node without descriptors says of itself. */
type Result = 'answers' | 'failing' | 'lost' | 'closed' | 'exhausted'

/** Between two probes of an address. A first failure is confirmed sooner. */
const intervalMs = 5_000
const failureCountMin = 3
const paddingBytes = 2_000
/** Each node probes those that follow it by name, so the work does not grow with the cluster. */
const targetsMax = 2
/** These come from the node itself, and have reasons of their own. */
const refusals: readonly ErrorCode[] = ['ERR_BUSY', 'ERR_CLOSED', 'ERR_CERTIFICATE']

/** The nodes that follow `own` by name. */
export function nextInRing<Peer extends { readonly node: string }>(
  own: string,
  peers: readonly Peer[],
): Peer[] {
  const sorted = peers.toSorted((a, b) => (a.node < b.node ? -1 : 1))
  const later = sorted.filter(({ node }) => node > own)
  return [...later, ...sorted.filter(({ node }) => node < own)].slice(0, targetsMax)
}

export class ClientProbes {
  /** Since when no new client can connect to this node; null while one can. */
  outageSinceMs: number | null = null
  readonly #ports: ClientProbePorts
  readonly #exchange: SettingExchange
  /** By node, the address at which it has last answered. */
  readonly #reached = new Map<string, string>()
  #probed: Probed[] = []
  /** Rounds in a row in which this node had no descriptor for a probe. */
  #shortageCount = 0
  #results: Readonly<Record<string, Result>> = {}

  constructor(ports: ClientProbePorts) {
    this.#ports = ports
    const exchangePorts = { ...ports, settings: {}, peersRequiringTls: () => [] }
    this.#exchange = new SettingExchange(exchangePorts, '_probes')
  }

  facts(): ClientAddressFacts[] {
    return this.#probed
      .filter(({ failureCount }) => failureCount >= failureCountMin)
      .map(({ node, address, error }) => {
        const [reachedBy] = [...this.#exchange.heard].find(([, of]) => of[node] === 'answers') ?? []
        const wasReachable = this.#reached.get(node) === address
        return {
          ...{ node, address, error, wasReachable },
          ...(reachedBy !== undefined && { reachedBy }),
          ...(this.#resultsOf(node).includes('exhausted') && { lacksDescriptors: true }),
        }
      })
  }

  /** The nodes that only small packets reach. */
  lossyLinks(): LossyLinkFacts[] {
    return this.#probed
      .filter(({ droppedCount }) => droppedCount >= failureCountMin)
      .map(({ node, droppedCount }) => ({ peer: node, count: droppedCount, dropsLarge: true }))
  }

  /** Whether clients can connect to another node. */
  fitnessOf(node: string): Fitness {
    if (this.#isUncallable(node)) return 'unfit'
    const results = this.#resultsOf(node)
    const isFailing = results.includes('failing') || results.includes('lost')
    if (isFailing || !this.#exchange.heard.has(node)) return 'unknown'
    // A port that is closed to the other nodes is still better than a process that accepts nobody.
    // So is a node whose own probes show that it has descriptors, if this one cannot hear those who probe it.
    const isBetter = results.includes('closed') || this.linksOf(node).length > 0
    const isExhausted = this.#shortageCount >= failureCountMin
    return results.includes('answers') || (isExhausted && isBetter) ? 'callable' : 'unknown'
  }

  /** The third nodes that another node has probed, and so is connected to. */
  linksOf(node: string): string[] {
    const probed = Object.keys(this.#exchange.heard.get(node) ?? {})
    return probed.filter((other) => other !== node && other !== this.#ports.node)
  }

  /** To be called every second. */
  async probeDue(): Promise<void> {
    const own = this.#ports.node
    this.#probed = this.#targets().map((target) => {
      const known = this.#probed.find(
        ({ node, address }) => node === target.node && address === target.address,
      )
      return (
        known ?? {
          ...target,
          dueMs: 0,
          failureCount: 0,
          error: '',
          isLargeDue: false,
          droppedCount: 0,
        }
      )
    })
    // A node whose own port fails finds out at once whether the others' ports do too.
    const isUrgent = this.#resultsOf(own).includes('failing')
    const due = this.#probed.filter(({ dueMs }) => isUrgent || dueMs <= performance.now())
    const outcomes = await Promise.all(due.map((target) => this.#probe(target)))
    if (due.length > 0 || this.#probed.length === 0)
      this.#shortageCount = outcomes.includes('unsent') ? this.#shortageCount + 1 : 0
    this.#share()
  }

  /** A node without descriptors cannot connect to the voters that it has lost. So the others probe all nodes, and it learns who runs. */
  #targets(): readonly Target[] {
    const targets = this.#ports.targets()
    const isAsked = [...this.#exchange.heard].some(([node, of]) => of[node] === 'exhausted')
    return isAsked ? targets : nextInRing(this.#ports.node, targets)
  }

  /** Tells the others of changed results, and takes in theirs. */
  #share(): void {
    const { node } = this.#ports
    this.#results =
      this.#shortageCount >= failureCountMin
        ? { [node]: 'exhausted' }
        : Object.fromEntries(this.#probed.flatMap((target) => this.#resultOf(target)))
    this.#exchange.update(this.#results)
    this.#exchange.announce(performance.now())
    this.outageSinceMs = this.#isUncallable(node) ? (this.outageSinceMs ?? performance.now()) : null
  }

  #resultOf({ node, address, failureCount }: Probed): [string, Result][] {
    const hasAnswered = this.#reached.get(node) === address
    if (failureCount === 0) return hasAnswered ? [[node, 'answers']] : []
    if (failureCount < failureCountMin) return [[node, 'failing']]
    return [[node, hasAnswered ? 'lost' : 'closed']]
  }

  #resultsOf(node: string): string[] {
    return [this.#results, ...this.#exchange.heard.values()].flatMap((of) => of[node] ?? [])
  }

  #isUncallable(node: string): boolean {
    const results = this.#resultsOf(node)
    const isLost = results.includes('lost') && !results.includes('answers')
    return isLost || results.includes('exhausted')
  }

  async #probe(target: Probed): Promise<'sent' | 'unsent'> {
    const isLarge = target.isLargeDue && this.#ports.peers().length > 0
    const error = await this.#ports.probe(target.address, isLarge ? paddingBytes : 0)
    if (isOwnShortage(error)) return 'unsent'
    const hasAnswered = error === null || refusals.includes(error.code)
    target.isLargeDue = hasAnswered
    if (isLarge && error?.code === 'ERR_TIMEOUT') target.droppedCount += 1
    else if (isLarge || !hasAnswered) target.droppedCount = 0
    if (hasAnswered) this.#reached.set(target.node, target.address)
    target.failureCount = hasAnswered ? 0 : target.failureCount + 1
    target.error = error?.message ?? ''
    const isUnconfirmed = (count: number): boolean => count > 0 && count < failureCountMin
    if (!isUnconfirmed(target.failureCount) && !isUnconfirmed(target.droppedCount))
      target.dueMs = performance.now() + intervalMs
    return 'sent'
  }
}

/** A node without descriptors has sent nothing, and so has learned nothing about its target. */
function isOwnShortage(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, cause } = error as NodeJS.ErrnoException
  return code === 'EMFILE' || code === 'ENFILE' || isOwnShortage(cause)
}
