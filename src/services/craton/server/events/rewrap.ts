import { CratonError } from '../../core/errors.js'
import { readFounding } from '../../core/state.js'
import { keyVersionsGate } from '../cluster/gates.js'
import type { Services } from '../services.js'

/** Calls to the key service at a time. */
const concurrency = 16

/** Wraps the signing key and every tenant's key with the current master key, in one entry. Events are not touched.
 *  @throws unavailable if a key cannot be unwrapped; nothing has changed then. */
export async function rewrapKeys({
  config,
  master,
  replica,
  tenants,
  writer,
}: Services): Promise<{ readonly tenants: number; readonly position: string }> {
  if (!config.encryption.enabled)
    throw new CratonError('invalid_request', 'this log is not encrypted, so it has no master key')
  if (!replica.usesGate(keyVersionsGate)) {
    const message = 'keys can be rewrapped once every node is upgraded and the upgrade is finalized'
    throw new CratonError('unavailable', message)
  }
  const signingKey = await master.rewrap(readFounding(replica.log.state)?.signingKey ?? '')
  const wrapped: Record<string, string> = {}
  // Tenants that are created meanwhile are included.
  for (;;) {
    const next = tenants
      .list()
      .filter(({ id }) => !(id in wrapped))
      .slice(0, concurrency)
    if (next.length === 0) break
    const done = await Promise.all(
      next.map(async ({ id, key }) => [id, await master.rewrap(key)] as const),
    )
    Object.assign(wrapped, Object.fromEntries(done))
  }
  const data = { tenants: Object.keys(wrapped).length }
  const rewrap = { signingKey, tenants: wrapped }
  const { position } = await writer.writeSystem(1, '$keys', 'craton.rewrap', data, { rewrap })
  // A streamed backup ships the keys with the next complete segment.
  await writer.sealSegment()
  return { ...data, position }
}
