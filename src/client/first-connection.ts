import { ClustorError } from '../base/errors.js'
import { aborted } from './context.js'
import type { ClientContext } from './context.js'
import type { Route, RouteUser } from './route.js'

/** Resolves when a route has its first connection.
 *  @throws ERR_UNAVAILABLE when every endpoint was tried in vain, or requestTimeoutMs has passed; the refusal itself when it
 *  is about cluster, version or certificate; ERR_ABORTED. */
export async function firstConnection(
  route: Route,
  endpoints: readonly string[],
  context: ClientContext,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (signal?.aborted === true) throw aborted(signal, 'not-applied')
  let undo = (): void => undefined
  let refusal: ClustorError | undefined
  try {
    await new Promise<void>((resolve, reject) => {
      const user: RouteUser = {
        routeReady: resolve,
        routeFailed: (error, failures) => {
          refusal ??= [error, error.cause].find(isRefusal)
          if (failures >= endpoints.length) reject(refusal ?? unavailable(endpoints, error))
        },
      }
      const onAbort = (): void => {
        if (signal !== undefined) reject(aborted(signal, 'not-applied'))
      }
      const deadline = context.timers.after(context.options.requestTimeoutMs, () =>
        reject(refusal ?? unavailable(endpoints, route.lastError)),
      )
      signal?.addEventListener('abort', onAbort)
      route.addUser(user)
      undo = () => {
        deadline.cancel()
        signal?.removeEventListener('abort', onAbort)
        route.removeUser(user)
      }
      if (route.connection !== null) resolve()
    })
  } finally {
    undo()
  }
}

/** One node that refuses says more than the others that are down. */
const isRefusal = (error: unknown): error is ClustorError =>
  error instanceof ClustorError && (error.effect === 'stranger' || error.code === 'ERR_CERTIFICATE')

function unavailable(endpoints: readonly string[], error: ClustorError | null): ClustorError {
  const reason = error === null ? 'no response in time' : error.message
  return new ClustorError('ERR_UNAVAILABLE', `no node at ${endpoints.join(', ')}: ${reason}`, {
    cause: error ?? undefined,
    fields: { endpoints: endpoints.join(',') },
  })
}
