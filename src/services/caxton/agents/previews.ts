import type { FetchAnswer } from '../sandbox/guest/bridge.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { Notice } from '../sandbox/protocol.js'
import type { Parts } from '../state/journal.js'

type Part = FetchAnswer & { readonly body: string }

/** Passes one response on while it arrives. */
export interface Preview {
  readonly onPart: (part: Part) => void
  /** The response is complete, or has failed. */
  readonly end: () => void
}

/** A round trip to a worker, and on to the caller's node, costs more than reading several tokens. */
const pauseMs = 100

/** Streams what a turn writes to its caller while a response still arrives (see `JavaScriptSandbox.preview`). The sandbox previews
 *  one response at a time; of several, the next one catches up when that has ended. */
export class Previews {
  readonly #pool: Pick<WorkerPool, 'preview'>
  readonly #sandbox: string
  readonly #tell: (notices: readonly Notice[]) => Promise<void>
  /** What has arrived and was not shown yet, by call. */
  readonly #unshown = new Map<number, Part>()
  /** What was shown of the latest response to each call. */
  readonly #shown = new Map<number, { parts: Parts[number][]; hasWritten: boolean }>()
  readonly #clock: (() => number) | undefined
  #shownCall: number | undefined
  #isShowing = false

  /** @param clock absent for an agent whose clock stands still. */
  constructor(
    pool: Pick<WorkerPool, 'preview'>,
    sandbox: string,
    tell: (notices: readonly Notice[]) => Promise<void>,
    clock?: () => number,
  ) {
    this.#clock = clock
    this.#pool = pool
    this.#sandbox = sandbox
    this.#tell = tell
  }

  of(call: number): Preview {
    this.#shown.set(call, { parts: [], hasWritten: false })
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

  /** How a response was previewed, if the agent wrote anything meanwhile. A turn that reads it alike can go on from its preview. */
  partsOf(call: number): Parts | undefined {
    const shown = this.#shown.get(call)
    return shown?.hasWritten === true ? shown.parts : undefined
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
      const [shown, at] = [this.#shown.get(call), this.#clock?.()]
      if (at !== undefined) shown?.parts.push([part.body.length, at])
      const given = { call, part: JSON.stringify(part), at, isFirst }
      const notices = await this.#pool.preview(this.#sandbox, given)
      // The first text is shown as soon as it arrives.
      if (shown !== undefined) shown.hasWritten ||= notices.length > 0
      if (notices.length > 0) await this.#tell(notices)
      if (shown?.hasWritten === true)
        await new Promise((resolve) => setTimeout(resolve, pauseMs).unref())
    }
    this.#isShowing = false
  }
}
