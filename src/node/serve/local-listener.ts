import { chmod, rm } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { ClientServer } from '../../transport/server/client-server.js'
import type { ClientServerOptions } from '../../transport/server/client-server.js'
import { dialSocket, formatSocketFile } from '../../transport/sockets.js'

/** Where a node listens for the people of its own machine. */
export const localSocketOf = (dataDir: string): string => path.resolve(dataDir, 'admin.sock')

type LocalListenerOptions = Omit<ClientServerOptions, 'listen' | 'credentials' | 'onProblem'> & {
  readonly dataDir: string
  readonly onProblem: (error: ClustorError) => void
}

/** Serves whoever runs as the owner of the node, or as root: he could read its keys anyway, so he needs no certificate. A file system
 *  without sockets is no reason not to start.
 *  @returns null when there is no such listener; onProblem has heard why. */
export async function listenLocally({
  dataDir,
  ...options
}: LocalListenerOptions): Promise<ClientServer | null> {
  const file = localSocketOf(dataDir)
  let server: ClientServer | undefined
  try {
    if (await isAnswered(file)) throw taken(file)
    await rm(file, { force: true })
    server = await ClientServer.listen({ ...options, listen: formatSocketFile(file) })
    await chmod(file, 0o600)
    return server
  } catch (error) {
    await server?.close()
    options.onProblem(withoutSocket(file, error))
    return null
  }
}

function withoutSocket(file: string, cause: unknown): ClustorError {
  const known = cause instanceof ClustorError ? cause : undefined
  const reason = known?.message ?? `cannot listen on ${file}: ${String(cause)}`
  return new ClustorError(
    known?.code ?? 'ERR_IO',
    `${reason}. The node runs without its local socket: give commands --endpoints instead of --data-dir`,
    { cause, fields: { path: file, ...known?.fields } },
  )
}

/** A process that was killed leaves its file behind, and nobody behind it. */
function isAnswered(file: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = dialSocket({ path: file }, undefined, () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(false))
  })
}

const taken = (file: string): ClustorError =>
  new ClustorError('ERR_LOCKED', `another process listens at ${file}`, { fields: { path: file } })
