/** Paces questions to the leaders of partitions that may sleep, so that thousands of them wake only a few at a time. */
import { setTimeout as pause } from 'node:timers/promises'

import { Semaphore } from '../../os/semaphore.js'

interface PacePorts {
  readonly isOpen: (partition: string) => boolean
  /** Ends with the node. */
  readonly signal: AbortSignal
}

/** Hundreds of partitions that wake together elect no leader in time. */
const askingMax = 8
/** A partition stays open for a second or two after its answer, on each of its nodes. */
const wokenMax = 32
/** After this long, something else keeps it open. */
const wokenMsMax = 5_000
const pollMs = 100

export class PacedQuestions {
  readonly #ports: PacePorts
  readonly #asking = new Semaphore(askingMax)
  readonly #woken = new Semaphore(wokenMax)

  constructor(ports: PacePorts) {
    this.#ports = ports
  }

  /** Resolves with the answer. The question counts until the partition has closed again. */
  ask<Answer>(partition: string, question: () => Promise<Answer>): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const visit = async (): Promise<void> => {
        const wasOpen = this.#ports.isOpen(partition)
        await this.#asking.run(question).then(resolve, reject)
        if (!wasOpen) await this.#untilClosed(partition)
      }
      this.#woken.run(visit).catch(reject)
    })
  }

  async #untilClosed(partition: string): Promise<void> {
    const { isOpen, signal } = this.#ports
    const endMs = performance.now() + wokenMsMax
    while (isOpen(partition) && performance.now() < endMs)
      await pause(pollMs, undefined, { signal })
  }
}
