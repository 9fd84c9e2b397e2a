/** Checks of what `initial` and `migrate` return. */
import { isThenable } from '../../apply/machine-output.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { describeValue } from '../../base/values.js'
import { Fingerprint } from '../codec/fingerprint.js'
import { readValue } from '../codec/value-reader.js'
import { writeValue } from '../codec/value-writer.js'
import type { MachineCode } from '../metadata/machine-code.js'
import { newestRules, oldestRules } from '../storage/rules.js'
import type { Rules } from '../storage/rules.js'
import { inMemoryDirectory } from '../storage/storage.js'

const anyContext = { now: 0, random: Math.random }

export function checkedState(state: unknown, source: string): unknown {
  if (typeof state === 'object' && state !== null && !isThenable(state)) return state
  throw new TypeError(`${source} returned ${describeValue(state)}; return the state as an object`)
}

/** Partitions must not share a constant that `initial` returns. */
export const copyOfState = (state: unknown, source: string): unknown =>
  readValue(writeValue([], checkedState(state, source), 'state'), 0, Infinity)

/** In the log, an `initial` that fails stops every replica. @throws ERR_INVALID_ARGUMENT */
export function assertInitialState({ newest }: MachineCode, rules: Rules): void {
  const disk = newest.openDisk?.({ directory: inMemoryDirectory })
  try {
    const scope = { context: anyContext, fingerprint: new Fingerprint(), rules }
    const create = (): unknown => disk?.write(newest.initial, scope)
    if (disk === undefined) copyOfState(newest.initial(), 'initial')
    else if (rules.isolatesMigrations) disk.beginMigration(create)
    else {
      disk.begin()
      create()
    }
  } catch (cause) {
    const message = `the definition's initial state is invalid: ${messageOf(cause)}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  } finally {
    disk?.abandon()
  }
}

/** For a partition whose rules are not known yet. @throws as `assertInitialState` under the newest rules. */
export function assertInitialStateUnderAnyRules(code: MachineCode): void {
  try {
    assertInitialState(code, oldestRules)
  } catch {
    assertInitialState(code, newestRules)
  }
}
