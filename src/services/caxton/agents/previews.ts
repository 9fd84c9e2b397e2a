import type { FetchAnswer } from '../sandbox/guest/bridge.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { Notice } from '../sandbox/protocol.js'

type Part = FetchAnswer & { readonly body: string }

/** Passes one response on while it arrives. */
export interface Preview {
  readonly onPart: (part: Part) => void
  /** The response is complete, or has failed. */
  readonly end: () => void
}

/** A worker swaps a sandbox in for each round trip, which costs more than reading several tokens. */
const pauseMs = 100

/** Streams what a turn writes to its caller while a response still arrives (see `JavaScriptSandbox.preview`). The sandbox previews
 *  one response at a time; of several, the next one catches up when that has ended. */
export class Previews {
  readonly #pool: Pick<WorkerPool, 'preview'>
  readonly #sandbox: string
  readonly #tell: (notices: readonly Notice[]) => Promise<void>
  /** What has arrived and was not shown yet, by call. */
  readonly #unshown = new Map<number, Part>()
  #shownCall: number | undefined
  #isShowing = false
  #hasWritten = false

  constructor(
    pool: Pick<WorkerPool, 'preview'>,
    sandbox: string,
    tell: (notices: readonly Notice[]) => Promise<void>,
  ) {
    this.#pool = pool
    this.#sandbox = sandbox
    this.#tell = tell
  }

  of(call: number): Preview {
    return {
      onPart: (part) => {
        this.#unshown.set(call, {
          ...part,
          body: (this.#unshown.get(call)?.body ?? '') + part.body,
        })
        // Without its preview the caller gets the same text, only later.
        if (!this.#isShowing) this.#show().catch(() => undefined)
      },
      end: () => {
        this.#unshown.delete(call)
        if (this.#shownCall === call) this.#shownCall = undefined
      },
    }
  }

  /** What arrives during one round trip, and the pause after it, goes into the next. */
  async #show(): Promise<void> {
    this.#isShowing = true
    for (;;) {
      const isFirst = this.#shownCall === undefined
      const [call = -1] = isFirst ? this.#unshown.keys() : [this.#shownCall]
      const part = this.#unshown.get(call)
      if (part === undefined) break
      this.#unshown.delete(call)
      this.#shownCall = call
      const given = { call, part: JSON.stringify(part), isFirst }
      const notices = await this.#pool.preview(this.#sandbox, given)
      // The first text is shown as soon as it arrives.
      this.#hasWritten ||= notices.length > 0
      if (notices.length > 0) await this.#tell(notices)
      if (this.#hasWritten) await new Promise((resolve) => setTimeout(resolve, pauseMs).unref())
    }
    this.#isShowing = false
  }
}
