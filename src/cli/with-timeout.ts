/** A signal that aborts with any of `signals`, or with a `TimeoutError` after `timeoutMs`. */
export function withTimeout(timeoutMs: number, ...signals: AbortSignal[]): AbortSignal {
  const timeout = AbortSignal.timeout(timeoutMs)
  // Node.js 20 garbage-collects a timeout signal that has no listener, even if `AbortSignal.any` depends on it.
  timeout.addEventListener('abort', () => undefined, { once: true })
  return AbortSignal.any([...signals, timeout])
}
