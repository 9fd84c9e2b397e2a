import { chmodSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { RequestListener, Server } from 'node:http'
import path from 'node:path'

export const adminSocketName = 'admin.sock'
/** Longer paths are refused by the system. */
const pathBytesMax = process.platform === 'darwin' ? 103 : 107

/** Serves the API on a socket in the data directory: whoever may open it owns the node, and needs neither key nor certificate.
 *  @throws when the path is too long for a socket, or the file system has no sockets. */
export async function listenOnSocket(
  dataDirectory: string,
  handle: RequestListener,
): Promise<Server> {
  const file = path.join(dataDirectory, adminSocketName)
  if (Buffer.byteLength(file) > pathBytesMax) {
    throw new Error(`the path ${file} is longer than ${pathBytesMax} bytes`)
  }
  rmSync(file, { force: true })
  const server = createServer(handle)
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(file, resolve)
  })
  chmodSync(file, 0o600)
  return server
}
