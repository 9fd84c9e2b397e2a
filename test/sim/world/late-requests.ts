/** A node that has stalled still holds the requests that the client then sent elsewhere, and runs them when it resumes. */
import type { ClusterAdministration } from '../../../src/client.js'
import type { Nodes } from '../../campaign/nodes.js'

type Call = (
  cluster: ClusterAdministration,
  options: { timeoutMs: number; idempotencyKey: string },
) => Promise<unknown>

/** A repetition may wait for an effect that a later request has undone. */
const timeoutMs = 1_500

export class LateRequests {
  #count = 0
  #done: { readonly call: Call; readonly idempotencyKey: string }[] = []

  /** Gives each attempt of a call a key, and remembers the one that succeeds. */
  record(
    call: Call,
  ): (cluster: ClusterAdministration, options: { timeoutMs: number }) => Promise<void> {
    return async (cluster, options) => {
      const idempotencyKey = `request ${++this.#count}`
      await call(cluster, { ...options, idempotencyKey })
      this.#done.push({ call, idempotencyKey })
    }
  }

  /** For a recovery that may lose the keys. */
  forget(): void {
    this.#done = []
  }

  /** Sends each request to every node, the oldest last. Whatever they answer, nothing may change. */
  async repeat(nodes: Nodes): Promise<void> {
    for (const { call, idempotencyKey } of this.#done.toReversed()) {
      for (const name of nodes.responsive) {
        await nodes
          .ask([name], ({ cluster }) => call(cluster, { idempotencyKey, timeoutMs }))
          .catch(() => undefined)
      }
    }
  }
}
