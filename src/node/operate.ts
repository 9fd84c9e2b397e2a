/** The administration of the cluster as remote clients ask for it. */
import { ClustorError } from '../base/errors.js'
import type { AdministrationCall, ClusterAdministration } from '../control-plane/administration.js'
import { administrationCalls } from '../control-plane/administration.js'
import type { CallGuard } from '../security/call-guard.js'
import type { Caller } from '../security/identity.js'
import type { Operation } from '../transport/client-service.js'

/** Answers one call. @throws ERR_INVALID_ARGUMENT for a call that there is not, and an argument that is missing; ERR_FORBIDDEN. */
export async function operate(
  cluster: ClusterAdministration,
  { operation, ...request }: Operation,
  { caller, guard }: { readonly caller: Caller; readonly guard: Pick<CallGuard, 'pass'> },
): Promise<unknown> {
  if (!isCall(operation)) {
    throw new ClustorError('ERR_INVALID_ARGUMENT', `there is no operation ${operation} of a node`)
  }
  const needed = administrationCalls[operation]
  await guard.pass(caller, { call: operation, needed, arguments: request })
  assertArguments(operation, request)
  // Every argument that it reads was checked to be a text.
  const call = cluster[operation].bind(cluster) as (request: unknown) => Promise<unknown>
  return (await call(request)) ?? null
}

const isCall = (name: string): name is AdministrationCall =>
  Object.hasOwn(administrationCalls, name)

const isNumber = (argument: string): boolean => /Ms$|^replicas$|^fenceEpoch$|^epoch$/.test(argument)

/** What each call needs; all of it is text. */
const needs: Readonly<Record<AdministrationCall, readonly string[]>> = {
  nodes: [],
  members: ['partition'],
  partitions: [],
  transferLeadership: ['partition'],
  drainNode: ['node'],
  resumeNode: ['node'],
  addNode: ['address'],
  removeNode: ['node'],
  replaceNode: ['node', 'by'],
  createPartition: ['partition', 'machine'],
  movePartition: ['partition', 'from', 'to'],
  freezePartition: ['partition'],
  thawPartition: ['partition'],
  deletePartition: ['partition'],
  undeletePartition: ['partition'],
  keys: [],
  activateKeys: [],
  roles: [],
  setRole: ['name', 'role'],
  revokeCertificate: ['serial'],
  upgrade: [],
  finalizeUpgrade: [],
}

function assertArguments(call: AdministrationCall, request: Readonly<Record<string, unknown>>) {
  const missing = needs[call].find((name) => typeof request[name] !== 'string')
  const odd = Object.entries(request).find(
    ([name, value]) => typeof value !== (isNumber(name) ? 'number' : 'string'),
  )
  const wrong = missing ?? odd?.[0]
  if (wrong === undefined) return
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `${call} needs ${wrong}, and got none that it can read`,
  )
}
