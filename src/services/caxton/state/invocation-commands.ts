/** Applies the commands of format 3 that concern one invocation. */
import type { Command } from './commands.js'
import type { Happened } from './events.js'
import { closeIfEmpty, consume } from './instances.js'
import type { Resident, Residents } from './instances.js'
import { change, changeEventOf, findInvocation, revisionOf } from './invocations.js'
import type { Invocation } from './invocations.js'
import { append } from './journal.js'
import { nodeOf } from './key-placement.js'
import { hasMadeCalls } from './mailbox.js'
import type { Post } from './post.js'
import type { Signal } from './types.js'

type CommandOf<Kind extends Command['kind']> = Extract<Command, { readonly kind: Kind }>

interface State {
  readonly residents: Residents
  readonly post: Post
}

/** The count with which a command is answered. */
export const results = { refused: 0, applied: 1, signalConflict: -1, signalsFull: -2 } as const

export const signalsMax = 100

/** @returns one of `results`. */
export function applyToInvocation(
  state: State,
  command: CommandOf<'record' | 'park' | 'signal' | 'cancel'>,
  tell: (event: Happened) => void,
): number {
  const found = findInvocation(state.residents, command)
  if (found === undefined) return results.refused
  tell(changeEventOf(command))
  switch (command.kind) {
    case 'record':
      return record(found, command)
    case 'park':
      return park(found, command)
    case 'signal':
      return addSignal(found, command.signal)
    case 'cancel':
      return cancel(state, found, command, tell)
  }
}

/** Answers are taken under any epoch, because their calls were made. New calls are not. */
function record(found: Invocation, command: CommandOf<'record'>): number {
  const { instance, waiting } = found
  if (!isNext(found, command.sequence) || waiting.answers !== undefined) return results.refused
  const { agent, key } = instance
  const isOwner = agent.epoch === command.epoch && nodeOf(agent, key) === command.node
  const mayCall = isOwner && agent.wanted === 'running'
  if (!mayCall && command.entries.some(({ kind }) => kind === 'call')) return results.refused
  const journal = append(waiting.journal, command.entries)
  if (journal === null) return results.refused
  instance.begun = command.message
  change(found, { journal })
  return results.applied
}

function park(found: Invocation, command: CommandOf<'park'>): number {
  const { sequence, revision, until, steps, pause } = command
  if (pause !== undefined && pause.epoch !== found.instance.agent.epoch) return results.refused
  if (!isNext(found, sequence) || revisionOf(found.waiting) !== revision) return results.refused
  change(found, { parked: { revision, until, steps, pause } })
  return results.applied
}

/** A name is signalled once, so a repetition has no effect. */
function addSignal(found: Invocation, signal: Signal): number {
  const { signals = [] } = found.waiting
  const earlier = signals.find(({ name }) => name === signal.name)
  if (earlier !== undefined)
    return earlier.text === signal.text ? results.applied : results.signalConflict
  if (signals.length >= signalsMax) return results.signalsFull
  change(found, { signals: [...signals, signal] })
  return results.applied
}

/** A turn with a journal goes on, so that it can compensate. Any other message leaves its mailbox at once. */
function cancel(
  state: State,
  found: Invocation,
  command: CommandOf<'cancel'>,
  tell: (event: Happened) => void,
): number {
  const { at, force } = command
  const { instance, position, waiting } = found
  if (!force && waiting.journal !== undefined) {
    change(found, { cancelledAt: waiting.cancelledAt ?? at })
    return results.applied
  }
  consume(instance, position)
  if (instance.begun === waiting.message.message_id) instance.begun = undefined
  state.post.drop(waiting, at)
  closeIfEmpty(state.residents.get(instance.agent.name) as Resident, instance)
  // No run is left that could cancel the agents that it has asked.
  const asked = hasMadeCalls(waiting) ? state.post.records?.askedBy(command) : undefined
  for (const { address, message_id: message } of asked ?? [])
    applyToInvocation(state, { ...command, address, message, force: false }, tell)
  return results.applied
}

function isNext({ instance, waiting }: Invocation, sequence: number): boolean {
  const id = waiting.message.message_id
  return instance.counters.sequence === sequence - 1 && (instance.begun ?? id) === id
}
