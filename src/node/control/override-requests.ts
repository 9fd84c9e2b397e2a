/** Checks what an operator asks of the override ledger. */
import { ClustorError } from '../../base/errors.js'
import { readOverrideName, readOverrideValue } from '../../config/overridable.js'
import type { ClusterAdministration, OverrideRequest } from '../../control-plane/administration.js'
import type { OverrideChange, OverrideScope } from '../../control-plane/overrides.js'
import { isInternal } from '../common/partition-settings.js'

const forMsMax = 30 * 24 * 60 * 60_000
const reasonLengthMax = 500

/** @throws ERR_INVALID_ARGUMENT */
export function readOverrideScope({ name, node, partition }: OverrideRequest): OverrideScope {
  readOverrideName(name)
  if (name === 'logLevel' && partition !== undefined) {
    throw invalid('logLevel applies to a node or to the cluster, not to a partition')
  }
  if (partition !== undefined && isInternal(partition)) {
    throw invalid(`the settings of ${partition} cannot be overridden`)
  }
  return { name, node: node ?? null, partition: partition ?? null }
}

/** @param caller the author, if the request names none. @throws ERR_INVALID_ARGUMENT */
export function readNewOverride(
  request: Parameters<ClusterAdministration['setOverride']>[0],
  caller: string,
): OverrideChange {
  const { forMs, reason, author = caller } = request
  const scope = readOverrideScope(request)
  const value = readOverrideValue(readOverrideName(scope.name), request.value)
  if (!Number.isInteger(forMs) || forMs < 1 || forMs > forMsMax) {
    throw invalid(`an override lasts from 1 ms to 30 days, not ${forMs} ms`)
  }
  const isLine = typeof reason === 'string' && reason.trim() !== '' && !/\p{Cc}/u.test(reason)
  if (!isLine || reason.length > reasonLengthMax) {
    throw invalid(`an override needs a reason: one line of at most ${reasonLengthMax} characters`)
  }
  return { what: 'set', override: { ...scope, value, author, reason }, forMs }
}

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
