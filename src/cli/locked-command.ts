/** Runs a user's command so that none of its processes outlives the lock that it runs under. */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'

import { messageOf } from '../base/errors.js'
import { ClustorError } from '../client.js'
import type { Lock } from '../client.js'
import type { CommandContext } from './context.js'

/** The command has a process group of its own, so the terminal's signals reach it only through this process. */
const forwardedSignals = [
  'SIGINT',
  'SIGTERM',
  'SIGHUP',
  'SIGQUIT',
  'SIGUSR1',
  'SIGUSR2',
  'SIGWINCH',
] as const

/** The share of the lease's remaining time between SIGTERM and SIGKILL. */
const graceShare = 0.8

/** Kills a process group when its standard input closes, which also happens when this process is killed. */
const watchdogScript = 'read -r _; kill -s KILL -- "-$1"'

/** @returns the command's exit code as a shell reports it: 128 + N after signal N, 127 if it is not found, 126 if it cannot run.
 *  @throws ERR_LOCK_LOST when the command was stopped because the lock was lost. */
export async function runLocked(
  lock: Lock,
  { file, args }: { readonly file: string; readonly args: readonly string[] },
  context: CommandContext,
): Promise<number> {
  context.signal.throwIfAborted()
  lock.signal.throwIfAborted()
  const env = {
    ...context.environment,
    CLUSTOR_LOCK_KEY: lock.key,
    CLUSTOR_LOCK_TOKEN: String(lock.token),
  }
  const child = spawn(file, args, { env, stdio: 'inherit', detached: true })
  if (child.pid === undefined) {
    const [error] = (await once(child, 'error')) as [NodeJS.ErrnoException]
    context.output.note(`clustor: cannot run ${file}: ${error.code ?? error.message}`)
    return error.code === 'ENOENT' ? 127 : 126
  }
  const code = await supervise(child, child.pid, lock, context)
  const { signal } = lock
  if (!signal.aborted) return code
  const message = `the lock was lost while ${file} ran, and the command was stopped: ${messageOf(signal.reason)}`
  throw new ClustorError('ERR_LOCK_LOST', message, { cause: signal.reason })
}

async function supervise(
  child: ChildProcess,
  group: number,
  lock: Lock,
  context: CommandContext,
): Promise<number> {
  const send = (signal: NodeJS.Signals): void => signalGroup(group, signal)
  const watchdog = spawn('/bin/sh', ['-c', watchdogScript, 'clustor-lock', String(group)], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  }).on('error', () => context.output.note('clustor: no /bin/sh; the command survives a SIGKILL'))
  let killTimer: NodeJS.Timeout | undefined
  const stop = (): void => {
    send('SIGTERM')
    const graceMs = graceShare * Math.min(lock.lease.remainingMs, lock.lease.ttlMs / 4, 60_000)
    killTimer = setTimeout(() => send('SIGKILL'), graceMs)
  }
  // Ctrl-Z would stop the renewals and leave the command running.
  const ignore = (): void => undefined
  using _ = context.ignoreSignals()
  for (const signal of forwardedSignals) process.on(signal, send)
  process.on('SIGTSTP', ignore)
  lock.signal.addEventListener('abort', stop)
  try {
    const [code, signal] = (await once(child, 'exit')) as [number, null] | [null, NodeJS.Signals]
    return signal === null ? code : 128 + constants.signals[signal]
  } finally {
    lock.signal.removeEventListener('abort', stop)
    for (const signal of forwardedSignals) process.off(signal, send)
    process.off('SIGTSTP', ignore)
    clearTimeout(killTimer)
    // What the command left running in the background would go on without the lock.
    send('SIGKILL')
    watchdog.kill('SIGKILL')
  }
}

function signalGroup(group: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-group, signal)
  } catch {
    // The group has ended.
  }
}
