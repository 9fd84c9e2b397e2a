/** The feature gates of craton: names of entry formats that are written only once every node can read them. */
export const cratonGates: readonly string[] = []
