/** Runs a user's command so that none of its processes outlives the lock that it runs under. */
import { spawn } from 'node:child_process'

import { messageOf } from '../base/errors.js'
import { ClustorError } from '../client.js'
import type { Lock } from '../client.js'
import type { CommandContext } from './context.js'
import { startGroup } from './process-group.js'
import type { ProcessGroup, UserCommand } from './process-group.js'

/** The command has a process group of its own, so a signal to this process does not reach it by itself. */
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

/** Kills its arguments when its standard input closes, which also happens when this process is killed. */
const watchdogScript = 'read -r _; kill -s KILL -- "$@"'

/** @returns the command's exit code as a shell reports it: 128 + N after signal N, 127 if it is not found, 126 if it cannot run.
 *  @throws ERR_LOCK_LOST when the command was stopped because the lock was lost. */
export async function runLocked(
  lock: Lock,
  command: UserCommand,
  context: CommandContext,
): Promise<number> {
  context.signal.throwIfAborted()
  lock.signal.throwIfAborted()
  const env = {
    ...context.environment,
    CLUSTOR_LOCK_KEY: lock.key,
    CLUSTOR_LOCK_TOKEN: String(lock.token),
  }
  const { file } = command
  let group: ProcessGroup
  try {
    group = await startGroup(command, env)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    context.output.note(`clustor: cannot run ${file}: ${code ?? messageOf(error)}`)
    return code === 'ENOENT' ? 127 : 126
  }
  const code = await supervise(group, lock, context)
  const { signal } = lock
  if (!signal.aborted) return code
  const message = `the lock was lost while ${file} ran, and the command was stopped: ${messageOf(signal.reason)}`
  throw new ClustorError('ERR_LOCK_LOST', message, { cause: signal.reason })
}

async function supervise(
  group: ProcessGroup,
  lock: Lock,
  context: CommandContext,
): Promise<number> {
  const send = (signal: NodeJS.Signals): void => signalGroup(group.id, signal)
  const targets = group.killTargets.map(String)
  const watchdog = spawn('/bin/sh', ['-c', watchdogScript, 'clustor-lock', ...targets], {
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
  const isUnwanted = lock.signal.aborted || context.signal.aborted
  lock.signal.addEventListener('abort', stop)
  try {
    if (isUnwanted) stop()
    else group.begin()
    return await group.exited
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
