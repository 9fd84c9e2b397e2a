/** Node.js has no Unix domain sockets on Windows. There a socket file is a plain file that holds the name of a named pipe, so
 *  `unix:PATH` means the same on every system. Pipes share one namespace per machine; a random name cannot be taken in advance. */
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { Server } from 'node:net'

const usesPipes = process.platform === 'win32'
const pipePattern = /^\\\\\.\\pipe\\clustor-[0-9a-f]{32}$/

const pathBytesMax = process.platform === 'linux' ? 107 : 103

/** Why `file` cannot be a socket, or null. Node.js would silently truncate such a path, and use another file. */
export function pathLengthProblem(file: string): string | null {
  const bytes = Buffer.byteLength(file)
  if (usesPipes || bytes <= pathBytesMax) return null
  return `the path has ${bytes} bytes, and a Unix domain socket allows ${pathBytesMax}`
}

/** The `path` to pass to `net.connect`. For a file that names no pipe it is the file itself, and the connection reports the error. */
export function connectPathOf(file: string): string {
  if (!usesPipes) return file
  try {
    const pipe = readFileSync(file, 'utf8')
    return pipePattern.test(pipe) ? pipe : file
  } catch {
    return file
  }
}

/** Starts listening at a socket file, which is removed when the server closes. Failures are `error` events of the server. */
export function listenAtFile(server: Server, file: string, onListening: () => void): void {
  const problem = pathLengthProblem(file)
  if (problem !== null) {
    server.emit('error', Object.assign(new Error(problem), { code: 'ENAMETOOLONG' }))
    return
  }
  if (!usesPipes) {
    server.listen({ path: file, exclusive: true }, onListening)
    return
  }
  const pipe = `\\\\.\\pipe\\clustor-${randomBytes(16).toString('hex')}`
  server.listen({ path: pipe, exclusive: true }, () => {
    try {
      writeFileSync(file, pipe, { flag: 'wx' })
    } catch (error) {
      server.close().emit('error', error)
      return
    }
    server.once('close', () => removeQuietly(file))
    onListening()
  })
}

function removeQuietly(file: string): void {
  try {
    rmSync(file)
  } catch {
    // The next start replaces a file that was left behind, as it does after a crash.
  }
}
