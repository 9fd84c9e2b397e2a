import { readAnyNodeFile } from './members/node-file.js'

/** The certificates that a node knows to be revoked, from its data directory. The node may be running or stopped.
 *  @returns for each serial number, when the certificate ends anyway, in ms since 1970; nothing if no node ran there.
 *  @throws ERR_LOG_CORRUPT, ERR_FORMAT_NEWER when `node.json` cannot be read. */
export function readRevocations(dataDir: string): Readonly<Record<string, number>> {
  return readAnyNodeFile(dataDir)?.rules?.revoked ?? {}
}
