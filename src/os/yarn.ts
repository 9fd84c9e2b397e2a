/** Yarn's Plug'n'Play loads packages through hooks, and replaces `node:fs` with a version that cannot sync a file. */
import { ClustorError, messageOf } from '../base/errors.js'

export const yarnRemedy = 'With Yarn, set `nodeLinker: node-modules` in .yarnrc.yml'

/** Names the remedy if Plug'n'Play has caused an error; any other stays as it is. */
export function explainPlugAndPlay(error: unknown): unknown {
  if (!('pnp' in process.versions) || !messageOf(error).includes('not implemented')) return error
  const message = `Yarn's Plug'n'Play cannot sync files (${messageOf(error)}). ${yarnRemedy}`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { cause: error })
}
