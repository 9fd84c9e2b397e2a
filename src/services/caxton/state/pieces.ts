import type { Piece } from './commands.js'
import { Shelf } from './shelf.js'

/** A character takes at most three bytes in an entry. */
export const pieceCharacters = 512 * 1024

export function splitCommand(id: string, text: string): Piece[] {
  const count = Math.ceil(text.length / pieceCharacters)
  return Array.from({ length: count }, (_, position) => ({
    kind: 'piece',
    id,
    position,
    count,
    text: text.slice(position * pieceCharacters, (position + 1) * pieceCharacters),
  }))
}

/** The pieces of commands that are not complete. Those of a proposer that has died make room for newer ones. */
export class Pieces extends Shelf<string> {
  constructor() {
    super({ countMax: 128, bytesMax: Infinity, bytesOf: () => 0 })
  }

  /** @returns the whole command, when this piece completes it. */
  join({ id, position, count, text }: Piece): string | null {
    this.put(`${id} ${position}`, text)
    const keys = Array.from({ length: count }, (_, each) => `${id} ${each}`)
    const texts = keys.map((key) => this.get(key))
    if (texts.includes(undefined)) return null
    for (const key of keys) this.delete(key)
    return texts.join('')
  }
}
