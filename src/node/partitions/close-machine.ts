import { setTimeout as pause } from 'node:timers/promises'

import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { PartitionHostPorts } from './host-ports.js'

/** Who has called a machine's `close` since a partition last opened with it. */
interface Closing {
  by: 'nobody' | 'program' | 'node'
  /** Of the node's call. */
  result: unknown
}

const closings = new WeakMap<StateMachine, Closing>()
/** A shutdownTimeoutMs of 0 skips the transfer of leadership, not the machine's last work. */
const waitMsMin = 1_000

/** Releases did not call `close`, so their programs call it themselves: before the node closes, after it, or around it
 *  (`close() { await node.close() }`). This intercepts the method, so that the node never adds a second call. */
export function trackClose(machine: StateMachine): void {
  const { close } = machine as { close?: unknown }
  // A method with parameters has another meaning, such as closing an account.
  if (typeof close !== 'function' || close.length > 0) return
  const known = closings.get(machine)
  if (known !== undefined) {
    known.by = 'nobody'
    return
  }
  const closing: Closing = { by: 'nobody', result: undefined }
  closings.set(machine, closing)
  const value = (...given: unknown[]): unknown => {
    if (closing.by === 'node') return closing.result
    closing.by = 'program'
    return Reflect.apply(close, machine, given)
  }
  Reflect.defineProperty(machine, 'close', { value, configurable: true, writable: true })
}

/** Calls the `close` of a tracked machine unless it was called already, and reports its failure instead of throwing it.
 *  @param idle resolves when no `apply` or `restore` is running. It and `close` are each awaited for at most shutdownTimeoutMs. */
export async function closeMachine(
  partition: string,
  machine: StateMachine,
  { config, onProblem }: Pick<PartitionHostPorts, 'config' | 'onProblem'>,
  idle?: Promise<void>,
): Promise<void> {
  const closing = closings.get(machine)
  const isDue = (): boolean => closing?.by === 'nobody'
  if (closing === undefined || !isDue()) return
  const waitMs = Math.max(config.options.shutdownTimeoutMs, waitMsMin)
  const report = (what: string, cause?: unknown): void => {
    const message = `the state machine of partition ${partition} ${what}`
    onProblem(new ClustorError('ERR_APPLY_FAULT', message, { cause, fields: { partition } }))
  }
  await settlesWithin(idle, waitMs)
  if (!isDue()) return
  const close = async (): Promise<void> => {
    closing.result = machine.close?.()
    closing.by = 'node'
    await closing.result
  }
  const closed = close().catch((cause: unknown) =>
    report(`failed to close: ${messageOf(cause)}`, cause),
  )
  // A `close` that waits for the node or the partition to close would wait for itself.
  if (await settlesWithin(closed, waitMs)) return
  report(`has not closed after ${waitMs} ms (shutdownTimeoutMs); it is not awaited`)
}

async function settlesWithin(work: Promise<void> | undefined, ms: number): Promise<boolean> {
  const timer = new AbortController()
  try {
    return (await Promise.race([work, pause(ms, 'late', { signal: timer.signal })])) !== 'late'
  } finally {
    timer.abort()
  }
}
