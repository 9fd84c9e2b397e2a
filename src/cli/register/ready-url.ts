import { setTimeout as pause } from 'node:timers/promises'

import { messageOf } from '../../base/errors.js'
import { nodeHttp } from '../../os/node-http.js'

const retryMs = 250
/** An application that migrates may block its event loop, and answer only afterwards. */
const answerMs = 10_000

/** Asks the `readyUrl` of a starting application until it answers 200. Redirects are not followed. */
export class ReadyUrl {
  readonly #url: URL
  #last = 'has not answered yet'

  constructor(url: string) {
    this.#url = new URL(url)
  }

  /** Why the application does not count as ready. It leaves out credentials and the query. */
  get problem(): string {
    return `${this.#url.origin}${this.#url.pathname} ${this.#last}`
  }

  /** @throws (rejects) only when the signal aborts. */
  async whenReady(signal: AbortSignal): Promise<void> {
    for (;;) {
      try {
        const status = await this.#ask(signal)
        if (status === 200) return
        this.#last = `answers ${status} instead of 200`
      } catch (error) {
        const { code = messageOf(error) } = error as NodeJS.ErrnoException
        this.#last = `does not answer (${code})`
      }
      await pause(retryMs, undefined, { signal })
    }
  }

  #ask(signal: AbortSignal): Promise<number> {
    const { get } =
      this.#url.protocol === 'https:' ? process.getBuiltinModule('node:https') : nodeHttp()
    return new Promise((resolve, reject) => {
      const request = get(this.#url, { agent: false, signal, timeout: answerMs }, (response) => {
        resolve(response.statusCode ?? 0)
        response.on('error', () => undefined).resume()
      })
      request.on('error', reject).on('timeout', () => request.destroy(new Error('timed out')))
    })
  }
}
