import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ClusterAdministration, KeyRow } from '../../control-plane/administration.js'
import { epochToActivate, keyObstacles } from '../../control-plane/key-plan.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { Authority } from './authority.js'
import type { ControlPlane } from './control-plane.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { NodeKeys } from '../keys/node-keys.js'
import type { PeerHandlers } from '../common/peer-calls.js'

/** What the keys of a cluster need from the node that is asked. */
export interface ClusterKeysPorts {
  readonly members: ClusterMembers
  readonly authority: Authority
  readonly keys: NodeKeys
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  /** Ends with the node. */
  readonly signal: AbortSignal
}

const lookMs = 250
const timeoutMsDefault = 10_000

/** Brings all nodes to another key epoch. Keys never travel between nodes; only their fingerprints do. */
export class ClusterKeys {
  readonly #ports: ClusterKeysPorts

  constructor(ports: ClusterKeysPorts) {
    this.#ports = ports
  }

  rows(): Promise<readonly KeyRow[]> {
    return this.#askAll('keys')
  }

  /** See ClusterAdministration.activateKeys. */
  async activate(
    control: ControlPlane,
    {
      epoch: asked,
      timeoutMs = timeoutMsDefault,
      idempotencyKey,
    }: Parameters<ClusterAdministration['activateKeys']>[0] = {},
  ): Promise<number> {
    this.#ports.authority.assertMayUse('key-epochs')
    const endMs = performance.now() + timeoutMs
    const epoch = epochToActivate(await this.rows(), asked)
    const obstacles = await this.#waitOut(endMs, async () =>
      keyObstacles(await this.#askAll('prepare-keys'), epoch),
    )
    if (obstacles.length > 0) throw notEverywhere(epoch, obstacles)
    await control.decide({ kind: 'activate-keys', epoch }, { idempotencyKey, timeoutMs })
    const late = await this.#waitOut(endMs, async () =>
      (await this.rows()).flatMap(({ node, active }) => ((active ?? 0) >= epoch ? [] : node)),
    )
    if (late.length === 0) return epoch
    const message = `key epoch ${epoch} is activated, and not yet in use on ${late.join(', ')}: see clustor keys status`
    throw new ClustorError('ERR_TIMEOUT', message, { outcome: 'unknown' })
  }

  peerHandlers(): PeerHandlers {
    return { keys: () => this.#own('keys'), 'prepare-keys': () => this.#own('prepare-keys') }
  }

  async #own(call: 'keys' | 'prepare-keys'): Promise<ControlMap> {
    const { keys } = this.#ports
    return { row: await (call === 'keys' ? keys.row() : keys.prepare()) }
  }

  async #askAll(call: 'keys' | 'prepare-keys'): Promise<KeyRow[]> {
    const { own, peers } = this.#ports.members
    const others = peers.map(({ node, address }) =>
      rowOf(node, this.#ports.call(address, { call })),
    )
    const rows = await Promise.all([rowOf(own.node, this.#own(call)), ...others])
    return rows.sort((a, b) => a.node.localeCompare(b.node))
  }

  /** @returns what is still missing at the deadline. */
  async #waitOut(endMs: number, look: () => Promise<string[]>): Promise<string[]> {
    for (;;) {
      const missing = await look()
      if (missing.length === 0 || performance.now() >= endMs) return missing
      await pause(lookMs, undefined, { signal: this.#ports.signal })
    }
  }
}

const rowOf = (node: string, answer: Promise<ControlMap>): Promise<KeyRow> =>
  answer.then(
    ({ row }) => row as KeyRow,
    (error: unknown) => ({
      node,
      active: null,
      fingerprints: {},
      problem: asClustorError(error).message,
    }),
  )

const notEverywhere = (epoch: number, obstacles: readonly string[]): ClustorError =>
  new ClustorError(
    'ERR_KEY_UNKNOWN_EPOCH',
    `key epoch ${epoch} was not activated: ${obstacles.join(', ')}; copy one key file to every node, and try again`,
    { outcome: 'not-applied', fields: { epoch } },
  )
