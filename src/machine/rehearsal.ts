import { Readable } from 'node:stream'

import { isError } from '../base/errors.js'
import { asIndex, asTerm } from '../base/ids.js'
import { encodeActivation } from './entries.js'
import type { Activation } from './machine-code.js'
import { TypedMachine } from './typed-machine.js'

/** Migrates a copy of a machine's state, and checks that the result can be encoded.
 *  @param betweenBatches runs a function while no entry is applied.
 *  @returns why it failed, or null. @throws (by rejection) what `betweenBatches` throws. */
export async function rehearseMigration(
  machine: TypedMachine,
  to: Activation,
  betweenBatches: (take: () => Promise<Uint8Array[] | Error>) => Promise<Uint8Array[] | Error>,
): Promise<Error | null> {
  const chunks = await betweenBatches(() => machine.encode().catch(asError))
  if (!Array.isArray(chunks)) return chunks
  try {
    const copy = new TypedMachine(machine.code)
    await copy.restore(Readable.from(chunks.splice(0)))
    const payload = encodeActivation({ from: copy.activation, to })
    copy.apply([{ index: asIndex(1), term: asTerm(1), payload }])
    await copy.encode()
    return null
  } catch (error) {
    return asError(error)
  }
}

const asError = (error: unknown): Error => (isError(error) ? error : new Error(String(error)))
