import type { AdministrationCall } from './administration.js'

const isNumber = (argument: string): boolean =>
  /Ms$|^replicas$|Epoch$|^epoch$|^index$/.test(argument)

/** The arguments of each call; a question mark makes one optional. */
const argumentTable: Readonly<Record<AdministrationCall, readonly string[]>> = {
  nodes: [],
  members: ['partition'],
  partitions: [],
  transferLeadership: ['partition', 'to?'],
  drainNode: ['node'],
  resumeNode: ['node'],
  addNode: ['address'],
  removeNode: ['node'],
  replaceNode: ['node', 'by'],
  createPartition: ['partition', 'machine', 'replicas?'],
  movePartition: ['partition', 'from', 'to'],
  rebalance: [],
  previewRebalance: [],
  freezePartition: ['partition', 'fenceEpoch?'],
  thawPartition: ['partition', 'fenceEpoch?'],
  deletePartition: ['partition'],
  undeletePartition: ['partition'],
  markTenant: ['partition'],
  previewRollback: ['partition', 'index?', 'atMs?', 'retainLogMs?', 'endsEpoch?'],
  rollBackPartition: ['partition', 'index?', 'atMs?', 'retainLogMs?', 'endsEpoch?'],
  keys: [],
  activateKeys: ['epoch?'],
  roles: [],
  setRole: ['name', 'role'],
  revokeCertificate: ['serial', 'untilMs'],
  compareReplicas: ['partition'],
  rebuildReplicas: ['partition', 'source?'],
  overrides: [],
  setOverride: ['name', 'value', 'forMs', 'reason', 'node?', 'partition?'],
  clearOverride: ['name', 'node?', 'partition?'],
  upgrade: [],
  finalizeUpgrade: [],
}

/** What an argument is, by its name. */
export const typeOfArgument = (name: string): 'number' | 'string' =>
  isNumber(name) ? 'number' : 'string'

/** What a call takes besides the options of every call; nothing for one that is none of the cluster's. */
export function argumentsOf(call: string): { readonly all: string[]; readonly required: string[] } {
  const names = Object.hasOwn(argumentTable, call) ? argumentTable[call as AdministrationCall] : []
  return {
    all: names.map((name) => name.replace('?', '')),
    required: names.filter((name) => !name.endsWith('?')),
  }
}
