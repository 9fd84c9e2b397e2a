import { ClustorError } from '../../base/errors.js'
import { heldBytesMax, unpackData } from './sql-operation.js'
import type { ImportStep } from './task-entry.js'

const keptMs = 60_000

/** Collects a part of an import that exceeds a request. Where the log carries pages only the leader runs it, so it stays in memory. */
export class HeldImport {
  #key = ''
  #pieces: Uint8Array[] = []
  #byteCount = 0
  #timer: NodeJS.Timeout | undefined

  /** A piece may be sent again. @throws ERR_ABORTED; ERR_TOO_LARGE */
  add(
    part: { readonly id: string; readonly sequence: number },
    offset: number,
    piece: Uint8Array,
  ): void {
    if (offset === 0) this.clear()
    if (offset === 0) this.#key = keyOf(part)
    if (this.#key !== keyOf(part) || offset > this.#byteCount) throw heldImportLost()
    if (offset + piece.length > heldBytesMax)
      throw new ClustorError('ERR_TOO_LARGE', `a row of an import exceeds ${heldBytesMax} bytes`)
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.clear(), keptMs).unref()
    if (offset < this.#byteCount) return
    this.#pieces.push(Buffer.from(piece))
    this.#byteCount += piece.length
  }

  /** @throws ERR_ABORTED unless it has all of that part. */
  stepsOf(part: {
    readonly id: string
    readonly sequence: number
    readonly byteCount: number
  }): ImportStep[] {
    if (this.#key !== keyOf(part) || part.byteCount !== this.#byteCount) throw heldImportLost()
    return unpackData(Buffer.concat(this.#pieces)) as ImportStep[]
  }

  clear(): void {
    clearTimeout(this.#timer)
    this.#key = ''
    this.#pieces = []
    this.#byteCount = 0
  }
}

const keyOf = ({ id, sequence }: { readonly id: string; readonly sequence: number }): string =>
  `${sequence} ${id}`

export const heldImportLost = (): ClustorError =>
  new ClustorError(
    'ERR_ABORTED',
    'the leader no longer has the earlier chunks of a large row, as after a change of leader; repeat the import',
  )
