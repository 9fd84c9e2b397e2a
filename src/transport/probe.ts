import { dialSocket, parsePlace } from './sockets.js'

/** A proxy in front of a stopped program accepts a connection too, but closes it within this time. */
const holdMs = 200
const connectMs = 1_000

/** Whether a process listens at an endpoint. The kernel accepts connections for one whose event loop is blocked, or that is suspended.
 *  @param endpoint `host:port` or `unix:PATH`. */
export function isListening(endpoint: string): Promise<boolean> {
  return new Promise<boolean>((resolve) => {
    const end = (isHeld: boolean): void => {
      clearTimeout(deadline)
      socket.destroy()
      resolve(isHeld)
    }
    const socket = dialSocket(parsePlace(endpoint), undefined, () => {
      clearTimeout(deadline)
      deadline = setTimeout(end, holdMs, true)
    })
    let deadline = setTimeout(end, connectMs, false)
    socket.on('error', () => end(false)).once('close', () => end(false))
  }).catch(() => false)
}
