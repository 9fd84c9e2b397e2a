/** Keys on their way to the addon, which copies them at once. */
export interface NativeKeys {
  readonly dekEpochs: Uint32Array
  readonly macEpochs: Uint32Array
  /** 32 bytes for each epoch: first the data keys, then the MAC keys. */
  readonly bytes: Uint8Array
  /** 0: none. */
  readonly activeDek: number
  readonly activeMac: number
  /** Segments without the protection that an active key gives are read; else refused. */
  readonly allowPlain: boolean
}
