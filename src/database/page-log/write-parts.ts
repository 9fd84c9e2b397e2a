import type { Parts } from '../../apply/execution.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { partHeadBytes, writePartHead } from './entries.js'
import type { GroupHead } from './entries.js'

interface PartsPorts {
  /** Gets the index of the last part. */
  readonly onLast: (index: number) => void
  readonly onAbandoned: () => void
}

/** Each part is copied into its batch before the next one of any database is made. */
let room = Buffer.alloc(0)

/** Cuts the changes of a write into parts, as the leader's window allows. */
export class WriteParts implements Parts {
  readonly #log: PageLog
  readonly #generation: number
  readonly #head: GroupHead
  readonly #ports: PartsPorts
  #isFirst = true

  constructor(log: PageLog, head: GroupHead, ports: PartsPorts) {
    this.#log = log
    this.#generation = log.generation
    this.#head = head
    this.#ports = ports
  }

  next(index: number, bytesMax: number): ReturnType<Parts['next']> {
    const endMax = Math.max(bytesMax, partHeadBytes + 1)
    if (room.length < endMax) room = Buffer.allocUnsafeSlow(endMax)
    const { byteCount, isLast } = this.#encode(room.subarray(partHeadBytes, endMax))
    writePartHead(room, this.#head, { isFirst: this.#isFirst, isLast })
    this.#isFirst = false
    if (isLast) this.#ports.onLast(index)
    return { payload: room.subarray(0, partHeadBytes + byteCount), isLast }
  }

  abandon(): void {
    if (this.#log.generation === this.#generation)
      this.#log.report(
        this.#log.isOwn(this.#head.id) ? 'oldest-write-abandoned' : 'write-abandoned',
      )
    this.#ports.onAbandoned()
  }

  #encode(into: Uint8Array): ReturnType<PageLog['encode']> {
    try {
      if (this.#log.generation !== this.#generation) throw new Error('its pages were dropped')
      return this.#head.hasPages ? this.#log.encode(into) : { byteCount: 0, isLast: true }
    } catch (cause) {
      const message = `the leader cannot log a write, because ${messageOf(cause)}`
      throw new ClustorError('ERR_UNAVAILABLE', message, { cause })
    }
  }
}
