/** Runs the user's commands and queries, and turns what they return or throw into replies. */
import { noteCallError } from '../../apply/call-table.js'
import { isThenable } from '../../apply/machine-output.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError, isError, messageOf } from '../../base/errors.js'
import { Fingerprint } from '../codec/fingerprint.js'
import {
  encodeFailure,
  encodeRejection,
  encodeResult,
  packResult,
  resultTokens,
} from '../codec/replies.js'
import { withoutSharing } from '../codec/value-writer.js'
import type { CommandCall } from '../entries/entries.js'
import { isDatabase } from '../metadata/machine-code.js'
import type { Handler } from '../metadata/machine-code.js'
import { sqlDefectOf } from '../storage/sql-defect.js'
import { CallStopped, StorageFault } from '../storage/storage.js'
import { EntryContext } from './command-context.js'
import { Effects } from './effects.js'
import type { MachineState } from './machine-state.js'

interface Call {
  readonly name: string
  readonly handler: Handler
  readonly input: unknown
}

/** The message of a rejection is not compared: that of a TypeError differs between versions of Node.js. */
export const rejectedFingerprint = 1

/** @throws what another replica might not throw for the same command. */
export function runCommand(state: MachineState, call: Call, entry: CommittedEntry): Uint8Array {
  const run = state.metadata.activation.storage === undefined ? runInPlace : runTransaction
  return run(state, call, entry)
}

/** @throws ERR_UNAVAILABLE if another replica could answer. */
export function runQuery(
  state: MachineState,
  { name, handler, input }: Call,
  timeoutMs: number,
): Uint8Array {
  const answer = (view: unknown): Uint8Array => {
    const result = handler(view, input)
    try {
      return encodeResult(synchronous(result))
    } catch (error) {
      noteCallError(error)
      const code = error instanceof RangeError ? 'ERR_TOO_LARGE' : 'ERR_INVALID_RETURN_VALUE'
      return encodeFailure(code, `query ${name}: ${messageOf(error)}`)
    }
  }
  try {
    state.refresh()
    const isGuarded = state.metadata.activation.storage !== undefined
    return isGuarded ? state.store.read(answer, timeoutMs) : answer(state.memory.state)
  } catch (error) {
    noteRejection(name, error)
    if (error instanceof CallStopped) return encodeFailure(error.code, error.sentenceFor(name))
    if (!(error instanceof StorageFault))
      return encodeRejection(error, isDatabase(state.metadata.activation) ? 'stack' : 'causes')
    const message = `this replica cannot run the query ${name}: ${error.message}`
    throw new ClustorError('ERR_UNAVAILABLE', message, { cause: error })
  }
}

function runTransaction(state: MachineState, call: Call, entry: CommittedEntry): Uint8Array {
  const { metadata, store } = state
  const fingerprint = new Fingerprint()
  const effects = new Effects(metadata, fingerprint)
  const context = new EntryContext(entry, metadata.nowMs, effects)
  let rejection: Uint8Array | undefined
  const run = (view: unknown): Uint8Array => {
    try {
      const result = synchronous(call.handler(view, call.input, context))
      const tokens = resultTokens(result)
      fingerprint.add(withoutSharing(tokens.slice(1), result))
      return packResult(tokens)
    } catch (error) {
      // The error may refer to parts of the state, which can be read only now.
      rejection = rejectionOf(error, metadata.rules.reportsErrorCauses ? 'causes' : undefined)
      throw error
    }
  }
  let reply: Uint8Array
  try {
    reply = store.write(run, { context, fingerprint, rules: metadata.rules })
  } catch (error) {
    assertDeterministic(error)
    noteRejection(call.name, error)
    metadata.results.add(rejectedFingerprint)
    return rejection ?? encodeRejection(error)
  }
  effects.commit()
  metadata.results.add(fingerprint.value)
  return reply
}

/** The rules of a definition without a storage: whatever the command has changed stays. */
function runInPlace(state: MachineState, call: Call, entry: CommittedEntry): Uint8Array {
  const context = new EntryContext(entry, state.metadata.nowMs, null)
  let result: unknown
  try {
    result = call.handler(state.memory.state, call.input, context)
  } catch (error) {
    noteCallError(error)
    return rejectionOf(error)
  }
  try {
    return encodeResult(synchronous(result))
  } catch (error) {
    return encodeFailure('ERR_RESULT_GONE', `${call.name} was applied, but ${messageOf(error)}`)
  }
}

/** The name under which the statements of an administrator run. */
export const scriptName = 'clustor sql'

/** Counts a failure in the table of calls. A mistake in an administrator's statement is no defect of the program. */
export function noteRejection(name: string, error: unknown): void {
  const defect = error instanceof CallStopped ? error.message : sqlDefectOf(error)
  noteCallError(error, name === scriptName ? null : defect)
}

function rejectionOf(error: unknown, detail?: 'causes'): Uint8Array {
  assertDeterministic(error)
  return encodeRejection(error, detail)
}

/** Another replica may have more stack, memory or disk, and would go on where this one has stopped. */
export function assertDeterministic(error: unknown): void {
  if (error instanceof StorageFault) throw error
  if (isError(error) && error.name === 'RangeError' && exhaustion.test(error.message)) throw error
}

const exhaustion =
  /^(Maximum call stack size exceeded|Array buffer allocation failed|Out of memory)/

/** Ends the errors about asynchronous work in a command of a database. */
export const awaitAdvice =
  '. For a transaction with await, use libsql() of clustor/sqlite: see docs/guide/sql-libraries.md'

/** @param advice ends the message. A state machine has none, because its replies must be the same in a replay. */
export function synchronous(result: unknown, advice = ''): unknown {
  if (!isThenable(result)) return result
  // Its rejection must not end the process.
  result.then(undefined, () => undefined)
  throw new TypeError(`it returned a promise; commands and queries must be synchronous${advice}`)
}

/** Null if the call may run in the entry's term. */
export function fenceRefusal(
  { name, fence }: Pick<CommandCall, 'name' | 'fence'>,
  { term }: CommittedEntry,
): Uint8Array | null {
  if (fence === 0 || fence === term) return null
  const message = `${name} was fenced to term ${fence}, and reached the log in term ${term}; it was not applied`
  return encodeFailure('ERR_FENCED', message)
}
