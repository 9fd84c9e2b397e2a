import { createHash, createHmac, randomBytes } from 'node:crypto'
import { contentBytesMax } from '../state/types.js'
import type { HostRequest } from './guest/bridge.js'
import { callIntl } from './intl.js'
import type { Notice } from './protocol.js'

export const noticesMax = 200
const noticeCharactersMax = 16 * 1024
const randomBytesMax = 65_536

/** Answers the synchronous requests of the guest during one turn, or while a module loads. The clock and the random bytes follow from
 *  the turn's input, so that it can run again alike. */
export class HostServices {
  /** The time that the agent sees. */
  now: number
  /** A library may keep random bytes for later turns, which a rerun in a new instance would not have. */
  hasDrawn = false
  readonly #seed: string
  readonly #notices: Notice[]
  #draws = 0
  #writtenCharacters = 0
  #shownCharacters = 0

  constructor(now: number, seed = randomBytes(16).toString('hex'), notices: Notice[] = []) {
    this.now = now
    this.#seed = seed
    this.#notices = notices
  }

  /** For a copy of the sandbox, which goes on from here. */
  fork(): HostServices {
    const copy = new HostServices(this.now, this.#seed)
    copy.hasDrawn = this.hasDrawn
    copy.#draws = this.#draws
    copy.#shownCharacters = this.#writtenCharacters
    copy.#writtenCharacters = this.#writtenCharacters
    return copy
  }

  takeNotices(): Notice[] {
    return this.#notices.splice(0)
  }

  /** What a copy has written since this was last asked. It stays among the notices. */
  newOutput(): Notice[] {
    const [output, offset] = [this.#notices.find(isOutput), this.#shownCharacters]
    if (output === undefined || offset === this.#writtenCharacters) return []
    this.#shownCharacters = this.#writtenCharacters
    return [{ offset, text: output.text.slice(offset - output.offset) }]
  }

  serve(request: HostRequest, timeZone: string | undefined): unknown {
    switch (request.op) {
      case 'log':
        return this.#notify(structuredClone(request.text.slice(0, noticeCharactersMax)))
      case 'progress':
        if (JSON.stringify(request.notice).length > noticeCharactersMax)
          throw new RangeError(`a progress message may have ${noticeCharactersMax} characters`)
        return this.#notify(request.notice as Notice)
      case 'write':
        return this.#write(request.text)
      case 'advance':
        this.now = Math.max(this.now, Number.isFinite(request.to) ? request.to : 0)
        return null
      case 'random':
        return this.#draw(Math.min(request.bytes, randomBytesMax))
      case 'digest': {
        const { hash, key, data } = request
        const made =
          key === undefined ? createHash(hash) : createHmac(hash, Buffer.from(key, 'base64'))
        return made.update(data, 'base64').digest('base64')
      }
      case 'intl':
        return callIntl(request, timeZone)
    }
  }

  /** The oldest lines give way; streamed text is kept whole. */
  #notify(notice: Notice): null {
    if (this.#notices.push(notice) > noticesMax)
      this.#notices.splice(isOutput(this.#notices[0]) ? 1 : 0, 1)
    return null
  }

  #write(text: string): null {
    const offset = this.#writtenCharacters
    if (offset + text.length > contentBytesMax)
      throw new RangeError(`ctx.write takes ${contentBytesMax} characters in one turn`)
    this.#writtenCharacters += text.length
    const position = this.#notices.findIndex(isOutput)
    const earlier = this.#notices[position]
    if (!isOutput(earlier)) return this.#notify({ offset, text })
    this.#notices[position] = { offset: earlier.offset, text: earlier.text + text }
    return null
  }

  #draw(bytes: number): string {
    this.hasDrawn = true
    this.#draws += 1
    const stream = createHash('shake256', { outputLength: bytes })
    return stream.update(`${this.#seed} ${this.#draws}`).digest('base64')
  }
}

const isOutput = (notice: Notice | undefined): notice is Extract<Notice, { offset: number }> =>
  typeof notice === 'object' && 'offset' in notice
