import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError, messageOf } from '../base/errors.js'
import { invalidArgument } from '../base/values.js'
import { createHandle } from './handle.js'
import type { AnyDefinition, MachineAccess, MachineHandle } from './handle.js'
import type { MachineCode } from './metadata/machine-code.js'

/** One leadership of this node, as a job sees it. */
export interface Leadership {
  /** Aborts when this node learns that it no longer leads, and when the job is stopped or the node closes. */
  readonly signal: AbortSignal
  /** The fencing token: every later leader of the partition has a higher one. */
  readonly term: number
  /** Asks a quorum whether this leadership still holds, which `signal` cannot know right after a pause of the process.
   *  @throws (by rejection) when it does not, or when no quorum answers; `signal` has aborted by then. */
  readonly confirm: () => Promise<void>
}

/** A job that `whileLeader` runs. */
export interface LeaderJob extends AsyncDisposable {
  /** Aborts the job and starts it no more. Resolves when its running calls have settled. */
  stop(): Promise<void>
}

/** A partition that runs a definition, as one of the cluster's nodes sees it. */
export interface Replicated<Definition extends AnyDefinition> extends MachineHandle<Definition> {
  /** Calls `job` each time this node becomes the partition's leader. If it throws before its signal has aborted, `onProblem` hears
   *  of it and it is called again a second later. */
  whileLeader(job: (leadership: Leadership) => unknown): LeaderJob
}

/** What a job needs from its node. */
export interface LeadershipAccess {
  readonly partition: string
  /** Aborts when the node closes. */
  readonly closing: AbortSignal
  /** Resolves with the term in which this node leads, or 0, as soon as that is not `known`. The signal may end the wait. */
  readonly nextTerm: (known: number, signal: AbortSignal) => Promise<number>
  /** Rejects unless a quorum confirms that this node leads in that term. */
  readonly confirm: (term: number) => Promise<void>
  readonly onProblem: (error: ClustorError) => void
}

const restartMs = 1_000
const confirmAgainMs = 50

export const createReplicated = <Definition extends AnyDefinition>(
  code: MachineCode,
  access: MachineAccess & LeadershipAccess,
): Replicated<Definition> => ({
  ...createHandle<Definition>(code, access),
  whileLeader: (job) => whileLeader(access, job),
})

function whileLeader(
  access: LeadershipAccess,
  job: (leadership: Leadership) => unknown,
): LeaderJob {
  if (typeof job !== 'function') throw invalidArgument('job', job, 'a function')
  const stopping = new AbortController()
  const abort = (): void => stopping.abort(access.closing.reason)
  if (access.closing.aborted) abort()
  access.closing.addEventListener('abort', abort, { signal: stopping.signal })
  const done = followTerms(access, job, stopping.signal)
  const stop = (): Promise<void> => {
    stopping.abort(new ClustorError('ERR_ABORTED', 'the job was stopped'))
    return done
  }
  return { stop, [Symbol.asyncDispose]: stop }
}

async function followTerms(
  access: LeadershipAccess,
  job: (leadership: Leadership) => unknown,
  stopping: AbortSignal,
): Promise<void> {
  const running = new Set<Promise<void>>()
  let leading = new AbortController()
  let wake: (term: number) => void = () => undefined
  stopping.addEventListener('abort', () => {
    leading.abort(stopping.reason)
    wake(0)
  })
  try {
    for (let term = 0; !stopping.aborted;) {
      const ended = term
      term = await new Promise<number>((resolve, reject) => {
        wake = resolve
        access.nextTerm(ended, stopping).then(resolve, reject)
      })
      stopping.throwIfAborted()
      leading.abort(leadershipLost(access.partition, ended))
      if (term === 0) continue
      leading = new AbortController()
      // A call that ignores its signal must not keep the next one from starting.
      const run = lead(access, job, term, leading.signal).finally(() => running.delete(run))
      running.add(run)
    }
  } catch (reason) {
    leading.abort(reason)
  }
  await Promise.all(running)
}

/** Runs the job until one call has returned with its signal intact, or the leadership ends. */
async function lead(
  access: LeadershipAccess,
  job: (leadership: Leadership) => unknown,
  term: number,
  leading: AbortSignal,
): Promise<void> {
  while (!leading.aborted) {
    const attempt = new AbortController()
    const { signal } = attempt
    leading.addEventListener('abort', () => attempt.abort(leading.reason), { signal })
    const confirm = async (): Promise<void> => {
      await access.confirm(term).catch((reason: unknown) => attempt.abort(reason))
      signal.throwIfAborted()
    }
    let pauseMs = confirmAgainMs
    try {
      // The read also waits until the entries of earlier leaders are applied.
      await confirm()
      await job({ signal, term, confirm })
      if (!signal.aborted) return
    } catch (error) {
      if (!signal.aborted) {
        attempt.abort(error)
        access.onProblem(jobFailed(access.partition, error))
        pauseMs = restartMs
      }
    }
    await pause(pauseMs, undefined, { signal: leading }).catch(() => undefined)
  }
}

export const leadershipLost = (partition: string, term: number): ClustorError =>
  new ClustorError('ERR_NOT_LEADER', `this node no longer leads ${partition} in term ${term}`, {
    fields: { partition, term },
  })

const jobFailed = (partition: string, cause: unknown): ClustorError =>
  new ClustorError(
    'ERR_JOB_FAILED',
    `the whileLeader job of ${partition} failed and will be restarted: ${messageOf(cause)}`,
    { cause, fields: { partition } },
  )
