/** HTTP calls to a cloud key service, with a deadline and retries. */
import { setTimeout } from 'node:timers/promises'
import { CratonError } from '../core/errors.js'

export const callTimeoutMs = 10_000
/** Before each retry of a temporary failure. */
const pausesMs = [250, 1000]

/** @throws unavailable, whose cause has the HTTP `status` if there was a response. */
export async function callKeyService<Answer>(url: string, call: RequestInit): Promise<Answer> {
  for (let attempt = 0; ; attempt += 1) {
    let isTemporary = true
    try {
      const response = await fetch(url, { ...call, signal: AbortSignal.timeout(callTimeoutMs) })
      const { ok, status } = response
      const text = await response.text()
      if (ok) return JSON.parse(text) as Answer
      isTemporary = status >= 500 || [408, 429].includes(status)
      throw Object.assign(new Error(`it answered ${status}: ${text.slice(0, 300)}`), { status })
    } catch (error) {
      const pauseMs = pausesMs[attempt]
      if (!isTemporary || pauseMs === undefined) throw unusable(`at ${new URL(url).host}`, error)
      await setTimeout(pauseMs)
    }
  }
}

/** The HTTP status behind a failure of `callKeyService`. */
export const statusOf = (error: unknown): number | undefined =>
  ((error as Error).cause as { status?: number } | undefined)?.status

export function unusable(key: string, cause: unknown): CratonError {
  const message = `the master key ${key} cannot be used: ${(cause as Error).message}`
  return new CratonError('unavailable', message, {}, { cause })
}
