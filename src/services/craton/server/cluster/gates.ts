/** Azure keys are stored with their version, and `rewrap` replaces wrapped keys. */
export const keyVersionsGate = 'craton-key-versions'

/** The feature gates of craton: names of entry formats that are written only once every node can read them. */
export const cratonGates: readonly string[] = [keyVersionsGate]
