import { setTimeout } from 'node:timers/promises'
import type { ConnectionOptions } from 'node:tls'
import type { Node } from 'clustor'
import type { EntryKind } from '../engine/entries.js'
import { CeptraError, hasCode, isRetryable, messageOf } from '../errors.js'
import type { HttpRequest } from '../http-request.js'
import { resultOf, send } from '../http-request.js'
import type { Answered, PartitionService } from '../partition/partition-service.js'

const timeoutMs = 10_000
/** How much longer than an election timeout a proposal waits for a leader. */
const spareMs = 2_000
const pauseMs = 100

/** The way to the other nodes, by the addresses that they have put into `_control`. */
export class Peers {
  readonly #node: Node
  readonly #tls: () => ConnectionOptions | undefined
  readonly #patienceMs: number

  constructor(node: Node, tls: () => ConnectionOptions | undefined, electionTimeoutMsMax: number) {
    this.#node = node
    this.#tls = tls
    this.#patienceMs = electionTimeoutMsMax + spareMs
  }

  /** Where a node answers HTTP; null when that is unknown. */
  urlOf(node: string | null): string | null {
    return node === null ? null : (this.#node.control.urls()[node] ?? null)
  }

  /** @throws ERR_NO_LEADER */
  leaderUrlOf({ name, status }: PartitionService): string {
    const url = this.urlOf(status.leader)
    if (url !== null) return url
    const message = `${name} has no leader that this node knows: is a majority of the nodes running?`
    throw new CeptraError('ERR_NO_LEADER', message)
  }

  /** Proposes an entry through whichever node leads, and again after a change of leader: no kind of entry has a second effect. */
  async propose<Answer>(
    partition: PartitionService,
    kind: EntryKind,
    body: string,
  ): Promise<Answered<Answer>> {
    const endMs = performance.now() + this.#patienceMs
    for (;;) {
      try {
        if (partition.leads) return await partition.propose(kind, body)
        const url = `${this.leaderUrlOf(partition)}/v1/partitions/${partition.name}/entries/${kind}`
        return await this.call(url, {
          method: 'POST',
          body,
          headers: { 'content-type': 'text/plain' },
        })
      } catch (error) {
        // Overload is for the sender to hear: waiting here would hide it in this node's memory.
        if (!isRetryable(error) || hasCode(error, 'ERR_BUSY') || performance.now() > endMs)
          throw error
        await setTimeout(pauseMs)
      }
    }
  }

  /** @throws ERR_UNREACHABLE; RequestError for what the other node refuses. */
  async call<Answer>(url: string, request: HttpRequest = {}): Promise<Answer> {
    const options = { tls: this.#tls(), timeoutMs, ...request }
    const answer = await send(url, options).catch((cause: unknown) => {
      const message = `the node at ${new URL(url).origin} does not answer (${messageOf(cause)}): nodes must reach each other's CEPTRA_ADMIN_BIND`
      throw new CeptraError('ERR_UNREACHABLE', message, { cause })
    })
    return resultOf(answer) as Answer
  }
}
