/** The locks of a node in its own thread. That thread renews them, so the program may block for as long as it needs. */
import { once } from 'node:events'

import { ClustorError } from '../../base/errors.js'
import { acquireClusterLock } from '../../client/cluster-lock.js'
import type { ClusterLock, LockHost, WithLockOptions } from '../../client/cluster-lock.js'
import type { ThreadCalls } from './thread-calls.js'

interface Grant {
  readonly id: number
  readonly token: number
}

/** The program's side. */
export async function acquireInThread(
  calls: ThreadCalls,
  name: string,
  options: WithLockOptions,
): Promise<ClusterLock> {
  const { id, token } = await calls.call<Grant>('locks', 'acquire', [name], options)
  const ended = new AbortController()
  calls.call('locks', 'watch', [id]).catch((reason: unknown) => ended.abort(reason))
  return {
    held: { token, signal: ended.signal },
    release: () => calls.call('locks', 'release', [id]),
  }
}

/** The thread's side. */
export class ThreadLocks {
  readonly #node: LockHost
  readonly #locks = new Map<number, ClusterLock>()
  #lastId = 0

  constructor(node: LockHost) {
    this.#node = node
  }

  answer(method: string, argument: unknown, options: WithLockOptions): Promise<unknown> {
    if (method === 'acquire') return this.#acquire(argument as string, options)
    const id = argument as number
    const lock = this.#locks.get(id)
    if (lock === undefined) throw new ClustorError('ERR_INTERNAL', `the thread holds no lock ${id}`)
    if (method === 'watch') return rejectWhenAborted(lock.held.signal)
    this.#locks.delete(id)
    return lock.release()
  }

  async #acquire(name: string, options: WithLockOptions): Promise<Grant> {
    const lock = await acquireClusterLock(this.#node, name, options)
    const id = ++this.#lastId
    this.#locks.set(id, lock)
    return { id, token: lock.held.token }
  }
}

async function rejectWhenAborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort')
  signal.throwIfAborted()
}
