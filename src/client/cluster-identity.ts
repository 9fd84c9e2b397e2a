import { ClustorError } from '../base/errors.js'

/** The id of the cluster that a client talks to: the first one that a node has told it. */
export class ClusterIdentity {
  #id: string | null = null

  /** Notes an id if none is known yet. */
  learn(id: string | null): void {
    this.#id ??= id
  }

  /** @param id null for a node that has none yet, or runs an earlier release.
   *  @throws ERR_CLUSTER_MISMATCH for a node of another cluster. */
  admit(id: string | null, address: string): void {
    this.learn(id)
    if (id === null || id === this.#id) return
    const message = `the node at ${address} belongs to cluster id ${id}, but this client has used ${this.#id}; remove that endpoint, or connect a new client if the cluster was replaced`
    throw new ClustorError('ERR_CLUSTER_MISMATCH', message, {
      fields: { address, own: this.#id, other: id },
    })
  }
}
