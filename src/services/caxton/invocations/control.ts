/** Signals and cancels invocations, for the API, A2A clients and the test harness. */
import { CaxtonError, expired, gateClosed } from '../base/errors.js'
import { depthMax, isTooDeep } from '../base/json.js'
import type { Proposals } from '../host/proposals.js'
import { readId } from '../messages/intake.js'
import { invocationsGate, isAtLeast } from '../state/commands.js'
import type { Format } from '../state/commands.js'
import { instanceAt } from '../state/instances.js'
import { results, signalsMax } from '../state/invocation-commands.js'
import { invocationId, parseInvocationId } from '../state/invocations.js'
import type { InvocationRef } from '../state/invocations.js'
import type { AgentMachine } from '../state/machine.js'
import { lookUp, refOf } from './report.js'
import type { Found } from './report.js'

interface Cluster {
  readonly machine: AgentMachine
  readonly proposals: Pick<Proposals, 'settle'>
  readonly format: Format
}

const signalBytesMax = 64 * 1024

/** @param id of an invocation, or the address of an instance, which stands for its current turn. */
function resolveInvocation(machine: AgentMachine, id: string): Found | undefined {
  const ref = parseInvocationId(id)
  const named = ref && lookUp(machine, ref)
  if (named !== undefined && 'waiting' in named) return named
  const instance = instanceAt(machine.residents, id)
  const message = instance?.begun ?? instance?.mailbox[0]?.message.message_id
  return message === undefined ? named : lookUp(machine, { address: id, message })
}

/** @throws ERR_EXPIRED, ERR_NO_INVOCATION */
export function readInvocation(machine: AgentMachine, id: string): Found {
  const found = resolveInvocation(machine, id)
  if (found !== undefined) return found
  const { address: receiver = '', message = '' } = parseInvocationId(id) ?? {}
  throw machine.post.hasExpired({ message_id: message, receiver })
    ? expired(id)
    : noInvocation(machine, id)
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
  if (count === results.refused) {
    const { signals = [] } = cluster.machine.post.records?.find(target) ?? {}
    if (signals.some((each) => each.name === name && each.text === text))
      return invocationId(target)
    throw noInvocation(cluster.machine, id)
  }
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
  const { status, letter } = cluster.machine.post.records?.find(target) ?? {}
  if (status === 'cancelled' || letter?.wasCancelled === true) return invocationId(target)
  throw noInvocation(cluster.machine, id)
}

function noInvocation(machine: AgentMachine, id: string): CaxtonError {
  const found = resolveInvocation(machine, id)
  const what =
    found !== undefined && 'record' in found
      ? `has ended with the status ${found.record.status}`
      : 'has ended, or has never existed'
  return new CaxtonError('ERR_NO_INVOCATION', 404, `the invocation ${id} ${what}`, {
    help: 'see `caxton invocation list`, with `--status completed` for those that have succeeded',
  })
}

function targetOf({ machine, format }: Cluster, id: string): InvocationRef {
  if (!isAtLeast(format, 3))
    throw gateClosed(`${id}: signals and cancellation need`, invocationsGate)
  const found = resolveInvocation(machine, id)
  if (found === undefined) throw noInvocation(machine, id)
  return refOf(found)
}

const tooLarge = (message: string): CaxtonError =>
  new CaxtonError('ERR_TOO_LARGE', 413, message, { help: 'send larger data as a message' })
