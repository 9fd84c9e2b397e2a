/** Signals and cancels invocations, for the API, A2A clients and the test harness. */
import { CaxtonError, gateClosed } from '../base/errors.js'
import { depthMax, isTooDeep } from '../base/json.js'
import type { Proposals } from '../host/proposals.js'
import { readId } from '../messages/intake.js'
import { invocationsGate } from '../state/commands.js'
import type { Format } from '../state/commands.js'
import { instanceAt } from '../state/instances.js'
import { results, signalsMax } from '../state/invocation-commands.js'
import { findInvocation, invocationId, parseInvocationId } from '../state/invocations.js'
import type { InvocationRef } from '../state/invocations.js'
import type { AgentMachine } from '../state/machine.js'

interface Cluster {
  readonly machine: AgentMachine
  readonly proposals: Pick<Proposals, 'settle'>
  readonly format: Format
}

const signalBytesMax = 64 * 1024

/** @param id of an invocation, or the address of an instance, which stands for its current turn. */
export function resolveInvocation(
  { residents }: AgentMachine,
  id: string,
): InvocationRef | undefined {
  const named = parseInvocationId(id)
  if (named !== undefined && findInvocation(residents, named) !== undefined) return named
  const instance = instanceAt(residents, id)
  const message = instance?.begun ?? instance?.mailbox[0]?.message.message_id
  return message === undefined ? undefined : { address: id, message }
}

/** @returns the id of the invocation. @throws ERR_NO_INVOCATION, ERR_SIGNAL_CONFLICT, ERR_TOO_LARGE */
export async function signalInvocation(
  cluster: Cluster,
  id: string,
  { name: given, content = null }: { readonly name?: unknown; readonly content?: unknown },
): Promise<string> {
  const name = readId('name', given)
  const text = isTooDeep(content) ? null : JSON.stringify(content)
  if (text === null || Buffer.byteLength(text) > signalBytesMax)
    throw tooLarge(`a signal may have ${signalBytesMax} bytes, nested ${depthMax} deep`)
  const target = targetOf(cluster, id)
  const signal = { name, text, at: Date.now() }
  const answer = await cluster.proposals.settle({ kind: 'signal', format: 3, ...target, signal })
  const count = answer.kind === 'done' ? answer.count : results.refused
  if (count === results.refused) throw noInvocation(id)
  if (count === results.signalsFull) throw tooLarge(`${id} has ${signalsMax} signals already`)
  if (count === results.applied) return invocationId(target)
  throw new CaxtonError(
    'ERR_SIGNAL_CONFLICT',
    409,
    `${id} has got the signal ${name} with another value`,
    {
      help: 'a name is signalled once; give each round a name of its own',
    },
  )
}

/** @returns the id of the invocation. @throws ERR_NO_INVOCATION */
export async function cancelInvocation(
  cluster: Cluster,
  id: string,
  { force = false }: { readonly force?: boolean | undefined } = {},
): Promise<string> {
  const target = targetOf(cluster, id)
  const at = Date.now()
  const answer = await cluster.proposals.settle({ kind: 'cancel', format: 3, ...target, at, force })
  if (answer.kind === 'done' && answer.count === results.applied) return invocationId(target)
  throw noInvocation(id)
}

export const noInvocation = (id: string): CaxtonError =>
  new CaxtonError(
    'ERR_NO_INVOCATION',
    404,
    `the invocation ${id} has ended, or has never existed`,
    {
      help: 'see `caxton invocation list`, and `caxton trace` for those that have ended',
    },
  )

function targetOf({ machine, format }: Cluster, id: string): InvocationRef {
  if (format !== 3) throw gateClosed(`${id}: signals and cancellation need`, invocationsGate)
  const target = resolveInvocation(machine, id)
  if (target === undefined) throw noInvocation(id)
  return target
}

const tooLarge = (message: string): CaxtonError =>
  new CaxtonError('ERR_TOO_LARGE', 413, message, { help: 'send larger data as a message' })
