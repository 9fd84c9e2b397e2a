import { createHash } from 'node:crypto'

import type { NativeKeys } from '../native/keys.js'
import { withKeys } from './key-ring.js'
import type { KeyRing } from './key-ring.js'
import { keyBytes } from './keys.js'

/** What a ring holds, without its keys. */
export interface KeyEpochs {
  readonly activeDek: number
  readonly activeMac: number
  /** Epoch → a hash by which two rings are compared, for each epoch that has every kind of key in use. */
  readonly fingerprints: Readonly<Record<string, string>>
}

/** @throws ERR_CLOSED, ERR_KEY_PROVIDER_FAILED */
export const keyEpochsOf = (ring: KeyRing | undefined): Promise<KeyEpochs> =>
  withKeys(ring, (keys) =>
    Promise.resolve(
      keys === null ? { activeDek: 0, activeMac: 0, fingerprints: {} } : describe(keys),
    ),
  )

/** A hash of each key, by a name such as `data key 2` or `MAC key 2`. @throws as `keyEpochsOf`. */
export const keyPrintsOf = (ring: KeyRing): Promise<Record<string, string>> =>
  withKeys(ring, (keys) => {
    const names = [
      ...Array.from(keys?.dekEpochs ?? [], (epoch) => `data key ${epoch}`),
      ...Array.from(keys?.macEpochs ?? [], (epoch) => `MAC key ${epoch}`),
    ]
    const printAt = (at: number): string =>
      createHash('sha256')
        .update('clustor key print v1')
        .update(keys?.bytes.subarray(at * keyBytes, (at + 1) * keyBytes) ?? '')
        .digest('hex')
        .slice(0, 12)
    return Promise.resolve(Object.fromEntries(names.map((name, at) => [name, printAt(at)])))
  })

function describe({ activeDek, activeMac, dekEpochs, macEpochs, bytes }: NativeKeys): KeyEpochs {
  const epochs = [...dekEpochs, ...macEpochs]
  const isComplete = (epoch: number): boolean =>
    (activeDek === 0 || dekEpochs.includes(epoch)) && (activeMac === 0 || macEpochs.includes(epoch))
  const fingerprintOf = (epoch: number): string => {
    const hash = createHash('sha256').update('clustor key fingerprint v1')
    for (const [at, each] of epochs.entries()) {
      if (each === epoch) hash.update(bytes.subarray(at * keyBytes, (at + 1) * keyBytes))
    }
    return hash.digest('hex').slice(0, 12)
  }
  const rows = epochs.filter(isComplete).map((epoch) => [epoch, fingerprintOf(epoch)] as const)
  return { activeDek, activeMac, fingerprints: Object.fromEntries(rows) }
}
