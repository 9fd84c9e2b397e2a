import { retired } from '../option-rows.js'

/** Options that a release had and that have no effect any more. They stay accepted, with a warning, so that the programs,
 *  files and service units of that release still start. */
export const retiredRows = {
  completionPollUsMax: retired('log', 'The event loop does not poll for completed appends.'),
  frameBytesMax: retired('transport', 'The largest frame on the wire is fixed at 4 MiB.'),
} as const
