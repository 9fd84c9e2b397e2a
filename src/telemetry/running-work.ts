import { ClustorError } from '../base/errors.js'

/** Work that takes its time: how far it is, and what it waits for. */
export interface Operation {
  /** The same for as long as it lasts, and the same on every node that tells of it. */
  readonly id: string
  /** `Snapshot of orders to n4`. */
  readonly title: string
  /** 0 to 1; null when unknown. */
  readonly done: number | null
  /** The same in a few characters: `34 %`, `3 of 6 nodes`. */
  readonly progress: string
  /** Behind "waits for": `the disk of n2`; empty when it waits for nothing but itself. */
  readonly waitsFor: string
  /** Its parts, in order. */
  readonly steps?: readonly OperationStep[]
  /** The command that shows more, or continues the work. */
  readonly command?: string
}

export interface OperationStep {
  /** The step's label in the console. */
  readonly name: string
  /** `busy`: in progress. `stuck`: blocked. `next`: not started. `done`: finished. */
  readonly state: 'done' | 'busy' | 'stuck' | 'next'
  /** What is said below it. */
  readonly note?: string
}

/** Says what is under way within one area. */
export type TellWork = () => readonly Operation[] | Promise<readonly Operation[]>

/** Everybody who has work that takes its time: the engine, and the product around it. */
export class RunningWork {
  readonly #areas = new Map<string, TellWork>()

  /** Adds an area. @throws ERR_INVALID_ARGUMENT when the name is taken. */
  add(name: string, tell: TellWork): void {
    if (this.#areas.has(name)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `there is work of ${name} already`)
    }
    this.#areas.set(name, tell)
  }

  /** An area that fails is left out: a node without a report would be shown as silent. */
  async list(): Promise<readonly Operation[]> {
    const found = await Promise.allSettled([...this.#areas.values()].map(async (tell) => tell()))
    return found.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  }
}
