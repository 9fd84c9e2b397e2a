/** Checks what the clients of the typed partition were told against the rows that it holds. */
import { check, checkEqual } from './checks.js'
import type { Addition, Head, Receipt, Row } from './tally.js'

/** An addition, with all of its repetitions under one idempotency key. */
export interface Call {
  readonly input: Addition
  readonly idempotencyKey: string | undefined
  /** How many rows were known to exist when it was first sent. */
  readonly countBefore: number
  /** The attempts that have not failed with the outcome `not-applied`. */
  attemptCount: number
  /** Whether a caller was told that it was applied, if only by ERR_RESULT_GONE. */
  isApplied: boolean
  receipt: Receipt | null
}

export class TallyModel {
  /** A call's id is its position. */
  readonly calls: Call[] = []
  /** Every row that a client has seen, by position. */
  readonly #seen = new Map<number, Row>()
  #count = 0

  /** A linearizable read that begins now must see so many rows. */
  get count(): number {
    return this.#count
  }

  begin(input: Omit<Addition, 'id'>, { hasKey }: { readonly hasKey: boolean }): Call {
    const id = this.calls.length
    const call = {
      input: { ...input, id },
      idempotencyKey: hasKey ? `call ${id}` : undefined,
      countBefore: this.#count,
      attemptCount: 0,
      isApplied: false,
      receipt: null,
    }
    this.calls.push(call)
    return call
  }

  acknowledge(call: Call, result: Receipt): void {
    const receipt = { ...result, noise: 0 }
    const { id } = call.input
    checkEqual(`the id in the result of call ${id}`, receipt.row.id, id)
    checkEqual(`the result of a repetition of call ${id}`, receipt, call.receipt ?? receipt)
    call.isApplied = true
    call.receipt = receipt
    this.observe({ count: receipt.position + 1, last: receipt.row })
  }

  observe({ count, last }: Head): void {
    if (last === null) return
    checkEqual(`row ${count - 1}`, last, this.#seen.get(count - 1) ?? last)
    this.#seen.set(count - 1, last)
    this.#count = Math.max(this.#count, count)
  }

  /** @param read a linearizable read of all rows. @throws Violation */
  async verify(read: () => Promise<readonly Row[]>): Promise<readonly Row[]> {
    const countMin = this.#count
    const applied = this.calls.filter(({ isApplied }) => isApplied)
    const rows = await read()
    check(rows.length >= countMin, `only ${rows.length} of ${countMin} acknowledged rows are left`)
    for (const [position, last] of rows.entries()) this.observe({ count: position + 1, last })
    const ids = this.#replayAdditions(rows)
    const lost = applied.find(({ input }) => !ids.has(input.id))
    check(lost === undefined, `the acknowledged call ${lost?.input.id} is missing`)
    const times = rows.filter(({ kind }) => kind !== 'migrate').map(({ now }) => now)
    check(rows.length - times.length <= 1, 'the migration ran twice')
    check(
      times.every((now, at) => now >= (times[at - 1] ?? 0)),
      'the time of the commands went back',
    )
    return rows
  }

  /** @returns the ids of the calls whose timers are due, but have not fired, after these rows. @throws Violation */
  dueTimers(rows: readonly Row[]): number[] {
    const pending = new Map<string | number, { id: number; dueMs: number }>()
    for (const { kind, id, now } of rows) {
      if (kind !== 'add' && kind !== 'settle') continue
      const { timer, cancels } = this.calls[id]!.input
      const key = timer?.key ?? id
      if (kind === 'add') {
        if (cancels !== null) pending.delete(cancels)
        if (timer !== null) pending.set(key, { id, dueMs: now + timer.afterMs })
      } else {
        const due = pending.get(key)
        check(due?.id === id, `the timer of call ${id} fired although it was not pending`)
        check(now >= due.dueMs, `the timer of call ${id} fired ${due.dueMs - now} ms early`)
        pending.delete(key)
      }
    }
    const nowMs = rows.at(-1)?.now ?? 0
    return [...pending.values()].filter(({ dueMs }) => dueMs <= nowMs).map(({ id }) => id)
  }

  #replayAdditions(rows: readonly Row[]): Set<number> {
    const ids = new Set<number>()
    let text = ''
    for (const [position, { kind, id }] of rows.entries()) {
      if (kind === 'settle' || kind === 'migrate') continue
      const { input, attemptCount, countBefore, receipt } = this.calls[id]!
      check(!ids.has(id), `call ${id} ran twice`)
      check(!input.throws, `call ${id} left a row although it threw`)
      check(attemptCount > 0, `call ${id} ran although it was refused`)
      check(position >= countBefore, `call ${id} precedes a row that existed before it was sent`)
      ids.add(id)
      if (kind === 'single') continue
      checkEqual(`the text that call ${id} replaced`, receipt?.replaced ?? text, text)
      text = input.text
    }
    return ids
  }
}
