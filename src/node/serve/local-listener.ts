import { chmod } from 'node:fs/promises'

import { ClustorError } from '../../base/errors.js'
import { ClientServer } from '../../transport/server/client-server.js'
import type { ClientServerOptions } from '../../transport/server/client-server.js'
import { formatSocketFile } from '../../transport/sockets.js'
import { localSocketOf } from './directory-claim.js'
import type { DirectoryClaim } from './directory-claim.js'

type LocalListenerOptions = Omit<ClientServerOptions, 'listen' | 'credentials' | 'onProblem'> & {
  readonly dataDir: string
  readonly claim: DirectoryClaim
  readonly onProblem: (error: ClustorError) => void
}

/** Serves whoever runs as the owner of the node, or as root: he could read its keys anyway, so he needs no certificate. A file system
 *  without sockets is no reason not to start.
 *  @returns null when there is no such listener; onProblem has heard why. */
export async function listenLocally({
  dataDir,
  claim,
  ...options
}: LocalListenerOptions): Promise<ClientServer | null> {
  const file = localSocketOf(dataDir)
  let server: ClientServer | undefined
  try {
    if (claim.listener === null) throw claim.failure
    server = await ClientServer.listen(
      { ...options, listen: formatSocketFile(file) },
      claim.listener,
    )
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
