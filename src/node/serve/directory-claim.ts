/** Keeps a second node out of a data directory before it writes there. Only one process can bind the directory's local socket, so a
 *  node binds it first. Where there can be no socket, the lock of each log still keeps a second writer out of that log. */
import { readdirSync, readFileSync, statSync, unlinkSync } from 'node:fs'
import net from 'node:net'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { dialSocket, startListening } from '../../transport/sockets.js'

/** The local socket, which drops connections until the node serves it; or why the directory has none. */
export type DirectoryClaim =
  { readonly listener: net.Server } | { readonly listener: null; readonly failure: unknown }

const attemptsMax = 3
/** The sockets that this thread has claimed, by path. */
const ownListeners = new Map<string, net.Server>()

/** The path of a node's local socket. */
export const localSocketOf = (dataDir: string): string => path.resolve(dataDir, 'admin.sock')

/** The claim ends when its listener closes, or with its process. @throws ERR_LOCKED if another node has the directory. */
export async function claimDirectory(dataDir: string): Promise<DirectoryClaim> {
  const file = localSocketOf(dataDir)
  let failure: unknown
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const found = identityOf(file)
    if (found !== null && (await isAnswered(file))) {
      const error = directoryInUseError(dataDir)
      // A program may abandon a node whose partition has failed to open, and try again with another.
      const isAbandoned = ownListeners.has(file) && error.fields.ownerPid !== process.pid
      if (isAbandoned) return { listener: null, failure: error }
      throw error
    }
    try {
      // A killed node leaves its file behind. Another starting node may have replaced that file by now.
      if (found !== null && found === identityOf(file)) unlinkSync(file)
      return { listener: await bind(file) }
    } catch (error) {
      failure = error
    }
  }
  return { listener: null, failure }
}

async function bind(file: string): Promise<net.Server> {
  const server = net.createServer((socket) => socket.destroy())
  ownListeners.set(file, await startListening(server, { path: file }))
  return server.once('close', () => {
    if (ownListeners.get(file) === server) ownListeners.delete(file)
  })
}

/** Null for a missing file. Without `bigint`, Node.js keeps the result in an array that its module loader reads, and which stops that from
 *  resolving symbolic links while it describes a socket. `rmSync` would have the same effect. */
function identityOf(file: string): string | null {
  const found = statSync(file, { bigint: true, throwIfNoEntry: false })
  return found === undefined ? null : `${found.ino} ${found.mtimeNs}`
}

function isAnswered(file: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = dialSocket({ path: file }, undefined, () => {
      socket.destroy()
      resolve(true)
    })
    // EAGAIN means that the owner is alive, and that its queue of connections is full.
    socket.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'EAGAIN'))
  })
}

function directoryInUseError(dataDir: string): ClustorError {
  const ownerPid = readdirSync(dataDir)
    .map((name) => pidIn(path.join(dataDir, name, 'LOCK')))
    .find((pid) => pid > 0)
  const owner = ownerPid === undefined ? 'another node' : `process ${ownerPid}`
  return new ClustorError(
    'ERR_LOCKED',
    `the data directory ${dataDir} is in use by ${owner}; close that node first, or use another directory. For hot reloads and node:cluster, see docs/guide/frameworks.md`,
    { fields: { path: dataDir, ownerPid } },
  )
}

/** The process that a log's lock file names; 0 for none. */
function pidIn(lockFile: string): number {
  try {
    return Number(readFileSync(lockFile, 'utf8'))
  } catch {
    return 0
  }
}
