/** Something that a sender has recently done wrong. */
export interface SenderFault {
  readonly sender: string
  readonly kind: 'ahead' | 'late' | 'reused_id' | 'invalid'
  /** The number of its events with this fault. */
  readonly count: number
  /** How far the last of them was ahead or behind. */
  readonly distanceMs: number
  /** The leader's time at the last of them. */
  readonly atMs: number
}

/** For each kind of fault, so many senders are remembered. */
export const faultySendersMax = 20
const reportMs = 5 * 60_000
const nameCharactersMax = 200

/** The latest faults of senders. They are only reported, and are not part of the replicated state. */
export class SenderFaults {
  /** By kind and sender, with the most recent sender last. */
  readonly #faults = new Map<SenderFault['kind'], Map<string, SenderFault>>()

  note(kind: SenderFault['kind'], name: string, atMs: number, distanceMs = 0): void {
    const senders = this.#faults.get(kind) ?? new Map<string, SenderFault>()
    const sender = name.slice(0, nameCharactersMax)
    const previous = senders.get(sender)
    const count = previous !== undefined && atMs - previous.atMs < reportMs ? previous.count + 1 : 1
    this.#faults.set(kind, senders)
    senders.delete(sender)
    senders.set(sender, { sender, kind, count, distanceMs, atMs })
    const [oldest = ''] = senders.keys()
    if (senders.size > faultySendersMax) senders.delete(oldest)
  }

  recent(nowMs: number): SenderFault[] {
    return [...this.#faults.values()]
      .flatMap((senders) => [...senders.values()])
      .filter(({ atMs }) => nowMs - atMs < reportMs)
  }

  clear(): void {
    this.#faults.clear()
  }
}
