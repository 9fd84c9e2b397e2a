/** npm and npx pass on a signal that the terminal has also sent, so one Ctrl-C arrives twice. */
export const duplicateSignalMs = 500

/** Like `process.once(signal, listener)`, but a repetition within half a second is ignored, because npm and npx repeat a Ctrl-C.
 *  @param onRepeat is called when the signal arrives again later. Default: the signal ends the process. */
export function onceSignal(signal: string, listener: () => void, onRepeat?: () => void): void {
  let hasArrived = false
  const endIgnoring = (): void => {
    // In this order, because the signal ends a process that has no listener for it.
    if (onRepeat !== undefined) process.on(signal, onRepeat)
    process.off(signal, receive)
  }
  const receive = (): void => {
    if (hasArrived) return
    hasArrived = true
    setTimeout(endIgnoring, duplicateSignalMs).unref()
    listener()
  }
  process.on(signal, receive)
}
