import { derivedId } from './hash.js'
import type { Derived } from './outbox.js'

const textsMax = 200

/** The texts of the latest versions, kept so that their alerts can be explained. A key is `name@version`. Once the bundle is removed
 *  it is `name@version@sequence`, with the number of its last derived event, because a new bundle may take name and version. */
export class Texts {
  #texts: Map<string, string>

  constructor(saved: readonly (readonly [string, string])[] = []) {
    this.#texts = new Map(saved)
  }

  add(name: string, version: number, text: string): void {
    const key = `${name}@${version}`
    this.#texts.delete(key)
    this.#texts.set(key, text)
    const [oldest] = this.#texts.keys()
    if (this.#texts.size > textsMax && oldest !== undefined) this.#texts.delete(oldest)
  }

  /** The text of the version that made a derived event. */
  of({ bundle, event, sequence }: Derived): string | undefined {
    const key = `${bundle}@${event.defversion}`
    const removal = this.#removalsOf(bundle).find((last) => last >= sequence)
    return this.#texts.get(removal === undefined ? key : `${key}@${removal}`)
  }

  /** Notes the removal of a bundle. A bundle that derived nothing since the last removal leaves no text. */
  retire(name: string, sequence: number): void {
    const isKnown = this.#removalsOf(name).includes(sequence)
    const entries = [...this.#texts].flatMap(([key, text]) => {
      const [bundle, , removal] = key.split('@')
      if (bundle !== name || removal !== undefined) return [[key, text] as const]
      return isKnown ? [] : [[`${key}@${sequence}`, text] as const]
    })
    this.#texts = new Map(entries)
  }

  /** A bundle that is defined again after its removal finds its former alerts in the log. Under their former ids, a receiver
   *  would discard them as duplicates. */
  freshId(name: string, id: string): string {
    const removal = this.#removalsOf(name).at(-1)
    return removal === undefined ? id : derivedId([id, 'after removal', removal])
  }

  save(): (readonly [string, string])[] {
    return [...this.#texts]
  }

  /** In ascending order. */
  #removalsOf(name: string): number[] {
    return [...this.#texts.keys()].flatMap((key) => {
      const [bundle, , removal] = key.split('@')
      return bundle === name && removal !== undefined ? [Number(removal)] : []
    })
  }
}
