/** The keys that the calls of `cluster` accept. */
import type { AdministrationCall, AdministrationOptions } from '../control-plane/administration.js'
import { argumentsOf } from '../control-plane/call-arguments.js'
import { keysOf, refuseUnknown, warnUnknown } from '../options/check.js'

const commonKeys = keysOf<AdministrationOptions>({ idempotencyKey: 0, timeoutMs: 0 })
/** The arguments that `argumentsOf` leaves out. */
const furtherKeys: Partial<Record<AdministrationCall, readonly string[]>> = {
  setOverride: ['author'],
  upgrade: ['to', 'version'],
}
const deletingCalls: readonly AdministrationCall[] = [
  'clearOverride',
  'deletePartition',
  // It deletes the replicas that it has moved, and its caller may believe in a `dryRun`.
  'rebalance',
  'rebuildReplicas',
  'removeNode',
  'replaceNode',
  'rollBackPartition',
]

/** @throws ERR_INVALID_ARGUMENT for an unknown key of a call that deletes. Other calls warn of it. */
export function checkClusterRequest(call: AdministrationCall, request: unknown): void {
  if (request === undefined && argumentsOf(call).required.length === 0) return
  const known = [...argumentsOf(call).all, ...(furtherKeys[call] ?? []), ...commonKeys]
  const check = deletingCalls.includes(call) ? refuseUnknown : warnUnknown
  check(call, request, known)
}
