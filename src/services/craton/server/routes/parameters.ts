import { CratonError } from '../../core/errors.js'
import type { Services } from '../services.js'

export interface TenantParameters {
  readonly tenant: string
}

/** What a read must show: `linearizable` everything that was answered anywhere before it, `after:P` at least position P,
 *  `local` what this node has. */
export interface ReadQuery {
  readonly consistency?: string
}

const waitMs = 10_000

/** @throws not_found. */
export const tenantOf = ({ tenants }: Services, { tenant }: TenantParameters): number =>
  tenants.find(tenant).id

/** Waits until this node has applied what a read must show.
 *  @returns the position that must be seen. @throws unavailable, invalid_request. */
export async function eventually(
  { replica }: Pick<Services, 'replica'>,
  { consistency = 'linearizable' }: ReadQuery,
): Promise<number> {
  const after = /^after:(\d{1,15})$/.exec(consistency)?.[1]
  if (consistency === 'linearizable') {
    await replica.barrier()
    return replica.log.size - 1
  }
  if (consistency === 'local') return -1
  if (after === undefined) {
    const message = `consistency is ${consistency}; it must be linearizable, local or after:POSITION`
    throw new CratonError('invalid_request', message)
  }
  const position = Number(after)
  const deadline = Date.now() + waitMs
  while (replica.log.size <= position) {
    if (Date.now() > deadline) {
      throw new CratonError('position_ahead', `this node has not applied position ${position} yet`)
    }
    await replica.log.changed.next(100)
  }
  return position
}

/** A whole number from a path or a query. @throws invalid_request. */
export function readNumber(name: string, text: string, min: number): number {
  const value = Number(text)
  if (text.trim() === '' || !Number.isSafeInteger(value) || value < min) {
    const message = `${name} is ${JSON.stringify(text)}; it must be a whole number from ${min} on`
    throw new CratonError('invalid_request', message)
  }
  return value
}
