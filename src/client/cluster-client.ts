import { randomUUID } from 'node:crypto'

import { ClustorError } from '../base/errors.js'
import type {
  AdministrationCall,
  AdministrationOptions,
  ClusterAdministration,
  KeyRow,
  MemberRow,
  NodeRow,
  PartitionRow,
  RebalanceReport,
  RoleTable,
  UpgradeReport,
} from '../control-plane/administration.js'
import type { Comparison } from '../control-plane/comparison.js'
import type { Override } from '../control-plane/overrides.js'
import type { Operation } from '../transport/wire/client-service.js'
import { checkClusterRequest } from './cluster-requests.js'

type Request<Call extends AdministrationCall> = Parameters<ClusterAdministration[Call]>[0]
type Send = (operation: Operation, timeoutMs: number) => Promise<unknown>

/** Copies of data take their time. */
const longTimeoutMs = 10 * 60_000

/** The administration of a cluster through any of its nodes. What is sent again over another connection has no second effect. */
export class ClusterClient implements ClusterAdministration {
  readonly #send: Send

  constructor(send: Send) {
    this.#send = send
  }

  nodes(): Promise<readonly NodeRow[]> {
    return this.#ask('nodes')
  }

  members(request: Request<'members'>): Promise<readonly MemberRow[]> {
    return this.#ask('members', request)
  }

  partitions(): Promise<readonly PartitionRow[]> {
    return this.#ask('partitions')
  }

  addNode(request: Request<'addNode'>): Promise<NodeRow> {
    return this.#change('addNode', request)
  }

  removeNode(request: Request<'removeNode'>): Promise<void> {
    return this.#change('removeNode', request)
  }

  replaceNode(request: Request<'replaceNode'>): Promise<void> {
    return this.#change('replaceNode', request)
  }

  drainNode(request: Request<'drainNode'>): Promise<void> {
    return this.#change('drainNode', request)
  }

  resumeNode(request: Request<'resumeNode'>): Promise<void> {
    return this.#change('resumeNode', request)
  }

  transferLeadership(request: Request<'transferLeadership'>): Promise<{ readonly leader: string }> {
    return this.#change('transferLeadership', request)
  }

  createPartition(request: Request<'createPartition'>): Promise<void> {
    return this.#change('createPartition', request)
  }

  movePartition(request: Request<'movePartition'>): Promise<void> {
    return this.#change('movePartition', request)
  }

  rebalance(request: Request<'rebalance'> = {}): Promise<RebalanceReport> {
    return this.#change('rebalance', request)
  }

  previewRebalance(): Promise<RebalanceReport> {
    return this.#ask('previewRebalance')
  }

  freezePartition(request: Request<'freezePartition'>): Promise<{ readonly fenceEpoch: number }> {
    return this.#change('freezePartition', request)
  }

  thawPartition(request: Request<'thawPartition'>): Promise<void> {
    return this.#change('thawPartition', request)
  }

  undeletePartition(request: Request<'undeletePartition'>): Promise<void> {
    return this.#change('undeletePartition', request)
  }

  markTenant(request: Request<'markTenant'>): Promise<void> {
    return this.#change('markTenant', request)
  }

  deletePartition(request: Request<'deletePartition'>): Promise<void> {
    return this.#change('deletePartition', request)
  }

  keys(): Promise<readonly KeyRow[]> {
    return this.#ask('keys')
  }

  activateKeys(request: Request<'activateKeys'> = {}): Promise<{ readonly epoch: number }> {
    return this.#change('activateKeys', request)
  }

  roles(): Promise<RoleTable> {
    return this.#ask('roles')
  }

  setRole(request: Request<'setRole'>): Promise<void> {
    return this.#change('setRole', request)
  }

  revokeCertificate(request: Request<'revokeCertificate'>): Promise<void> {
    return this.#change('revokeCertificate', request)
  }

  /** Names the epoch, so that the client's own repetitions are safe without `_control`. A caller's key may be from an earlier epoch. */
  async rollBackPartition(
    request: Request<'rollBackPartition'>,
  ): ReturnType<ClusterAdministration['rollBackPartition']> {
    checkClusterRequest('rollBackPartition', request)
    if ((request.idempotencyKey ?? request.endsEpoch) !== undefined)
      return this.#change('rollBackPartition', request)
    // The rollback reports a refusal itself, and a node of version 0.2.0 has no preview.
    const preview = await this.previewRollback(request).catch((error: unknown) => {
      if (error instanceof ClustorError && error.effect === 'refused') return null
      throw error
    })
    return this.#change('rollBackPartition', {
      ...request,
      endsEpoch: preview?.endsEpoch,
    } as typeof request)
  }

  previewRollback(
    request: Request<'previewRollback'>,
  ): ReturnType<ClusterAdministration['previewRollback']> {
    return this.#change('previewRollback', request)
  }

  compareReplicas(request: Request<'compareReplicas'>): Promise<Comparison> {
    return this.#change('compareReplicas', request)
  }

  rebuildReplicas(
    request: Request<'rebuildReplicas'>,
  ): ReturnType<ClusterAdministration['rebuildReplicas']> {
    return this.#change('rebuildReplicas', request)
  }

  overrides(): Promise<readonly Override[]> {
    return this.#ask('overrides')
  }

  setOverride(request: Request<'setOverride'>): Promise<void> {
    return this.#change('setOverride', request)
  }

  clearOverride(request: Request<'clearOverride'>): Promise<void> {
    return this.#change('clearOverride', request)
  }

  upgrade(request: Request<'upgrade'> = {}): Promise<UpgradeReport> {
    return this.#ask('upgrade', request)
  }

  finalizeUpgrade(
    request: Request<'finalizeUpgrade'> = {},
  ): Promise<{ readonly gates: readonly string[] }> {
    return this.#change('finalizeUpgrade', request)
  }

  async #ask<Answer>(call: AdministrationCall, request: object = {}): Promise<Answer> {
    checkClusterRequest(call, request)
    // A node of the cluster made it.
    return (await this.#send(
      { ...definedFields(request), operation: call },
      longTimeoutMs,
    )) as Answer
  }

  async #change<Answer>(call: AdministrationCall, request: AdministrationOptions): Promise<Answer> {
    checkClusterRequest(call, request)
    const { idempotencyKey = randomUUID(), timeoutMs = longTimeoutMs } = request
    const operation = { ...definedFields(request), idempotencyKey, timeoutMs, operation: call }
    return (await this.#send(operation, timeoutMs + answerMs).catch(withUnknownTimeout)) as Answer
  }
}

/** A node that has not answered in time may still carry out the change. */
function withUnknownTimeout(cause: unknown): never {
  if (!(cause instanceof ClustorError) || cause.code !== 'ERR_TIMEOUT') throw cause
  throw new ClustorError(cause.code, cause.message, {
    cause,
    outcome: 'unknown',
    fields: cause.fields,
  })
}

/** The wire has no `undefined`: such a field would arrive as null, which the node refuses. */
const definedFields = (request: object): Readonly<Record<string, unknown>> =>
  Object.fromEntries(Object.entries(request).filter(([, value]) => value !== undefined))

/** The node's own deadline comes first: it says what it waited for. */
const answerMs = 2_000
