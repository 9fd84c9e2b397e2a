import { ClustorError } from '../../base/errors.js'
import type { AdministrationOptions } from '../../control-plane/administration.js'
import type { RequestNotes } from '../common/request-notes.js'
import type { Authority } from './authority.js'
import type { ControlPlane } from './control-plane.js'

/** A request that `_control` does not decide itself. */
interface NotedRequest extends AdministrationOptions {
  readonly call: string
  readonly partition: string
  /** The arguments that a repetition must share. */
  readonly target: readonly unknown[]
}

/** Each note is the answer that `_control` keeps for an idempotency key.
 *  @returns null for a request without a key, which nobody repeats, and until the gate is open. */
export function notesOf(
  control: ControlPlane | null,
  authority: Authority,
  { idempotencyKey, timeoutMs = Infinity, call, partition, target }: NotedRequest,
): RequestNotes | null {
  if (idempotencyKey === undefined || control === null || !authority.mayUse('exact-recovery'))
    return null
  const keyOf = (name: string): string => `${idempotencyKey} (${call} of ${partition}: ${name})`
  // A rollback keeps several notes while its partition is stopped, and must not wait for each of them.
  let failure: ClustorError | null = null
  const noteFailure = (error: unknown): never => {
    if (error instanceof ClustorError && error.code === 'ERR_CONTROL_UNAVAILABLE') failure = error
    throw error
  }
  return {
    async keep<Value>(name: string, value: Value): Promise<Value> {
      if (failure !== null) throw failure
      const change = {
        kind: 'note-request',
        target: JSON.stringify(target),
        note: JSON.stringify(value),
      } as const
      const first = await control
        .decide(change, {
          idempotencyKey: keyOf(name),
          timeoutMs: timeoutMs / 3,
        })
        .catch(noteFailure)
      return JSON.parse(String(first)) as Value
    },
    async find(name) {
      await control.hearsAll()
      const { result } = control.state.answers.find(({ key }) => key === keyOf(name)) ?? {}
      return result?.ok === true ? (JSON.parse(String(result.value)) as unknown) : undefined
    },
  }
}
