import { loadAddon } from '../../native/addon.js'
import { toClustorError } from '../../native/native-error.js'
import type { NativePageHost, NativePageStore } from '../../native/pages.js'
import { PageLog } from './page-log.js'

const chunkBytes = 1024 * 1024

/** Collects a whole database from the log, for a replica whose own file cannot take its pages: it is plain, or has another page size. */
export class IncomingDatabase {
  readonly log: PageLog
  readonly #native = loadAddon().pages
  readonly #store: NativePageStore

  /** @param path of the file beside which its pages wait. */
  constructor(host: NativePageHost, path: string) {
    this.#store = this.#native.open(host, path, 'scratch')
    const refuse = (): never => {
      throw new TypeError(
        'cannot open a SQL connection to a database whose pages are still being received',
      )
    }
    this.log = new PageLog(this.#store, { connect: refuse, connectToMemory: refuse })
  }

  /** The committed database, as a peer would send it. */
  async *chunks(): AsyncGenerator<Uint8Array, void> {
    const view = this.#native.openView(this.#store)
    try {
      for (let offset = 0; ; offset += chunkBytes) {
        const chunk = await this.#native.readView(view, offset, chunkBytes)
        if (chunk.length === 0) return
        yield chunk
      }
    } catch (error) {
      throw toClustorError(error)
    } finally {
      this.#native.closeView(view)
    }
  }

  close(): void {
    this.log.close()
    this.#native.close(this.#store)
  }
}
