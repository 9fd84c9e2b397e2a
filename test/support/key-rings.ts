import { KeyRing } from '../../src/log.js'

/** A data key and a MAC key for each epoch; the highest is active. */
export const ringOf = (...epochs: number[]): KeyRing => {
  const keys = Object.fromEntries(epochs.map((epoch) => [epoch, Buffer.alloc(32, epoch % 8)]))
  const active = Math.max(...epochs)
  return KeyRing.fromBytes({ dek: keys, mac: keys, activeDek: active, activeMac: active })
}
