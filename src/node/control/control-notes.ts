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
  return {
    async keep<Value>(name: string, value: Value): Promise<Value> {
      const change = {
        kind: 'note-request',
        target: JSON.stringify(target),
        note: JSON.stringify(value),
      } as const
      const first = await control.decide(change, {
        idempotencyKey: keyOf(name),
        timeoutMs: timeoutMs / 3,
      })
      return JSON.parse(String(first)) as Value
    },
    async find(name) {
      await control.hearsAll()
      const { result } = control.state.answers.find(({ key }) => key === keyOf(name)) ?? {}
      return result?.ok === true ? (JSON.parse(String(result.value)) as unknown) : undefined
    },
  }
}
