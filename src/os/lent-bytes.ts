/** Large buffers that are used again. Node.js answers every few dozen MiB of new ones with a full collection of the host's heap.
 *
 *  Lent bytes are valid until the current callback of the event loop and all its microtasks have ended. Whoever needs them for longer,
 *  even for a `process.nextTick`, calls `hold`, and later `drop`. `surrender` makes them ordinary memory for ever, as user code needs
 *  it. All of these ignore other bytes. A missing `drop` only leaves garbage. A missing `hold` would give wrong bytes, so
 *  `assertOwned` precedes their use (docs/explanation/large-writes.md). */
import { viewOf } from '../base/bytes.js'
import { invariant } from '../base/invariant.js'
import { addSpare, free, spareBytesMax, takeSpare } from './spare-buffers.js'

/** What a caller asks for: bytes that stay valid for ever, or ones that may be lent. */
export type Ownership = 'keep' | 'borrow'

interface Loan {
  /** Null once it is returned or surrendered. */
  memory: Buffer | null
  /** What becomes of the memory after the loan. */
  readonly dispose: (memory: Buffer) => void
  holdCount: number
  /** The round at whose end it is returned, unless it is held. */
  dueRound: number
  isReturned: boolean
}

/** With this variable set to 1, returned bytes are overwritten, and even a few bytes are lent. */
export const checkVariable = 'CHECK_CLUSTOR_BYTES'
/** What returned bytes are overwritten with. */
export const overwrittenByte = 0xdd

/** Fewer bytes are never lent. */
export let lentBytesMin = 4 * 1024
let isChecking = false

/** A buffer has its latest loan. A view of `lend` or `partOf` keeps its own, so that it is known as stale when the memory is lent again. */
const loans = new WeakMap<Uint8Array | ArrayBufferLike, Loan>()
const resolved = Promise.resolve()
let round = 1
let due: Loan[] = []
let roundBytes = 0

/** Does what `checkVariable` does, for this thread and those that it starts. */
export function checkLentBytes(): void {
  process.env[checkVariable] = '1'
  isChecking = true
  lentBytesMin = 8
}

if (process.env[checkVariable] === '1') checkLentBytes()

/** Uninitialized bytes that share their memory with no others. */
export function lend(byteCount: number): Buffer {
  // A loop that never yields returns nothing, so only the garbage collector can bound its memory.
  if (byteCount < lentBytesMin || roundBytes > spareBytesMax)
    return Buffer.allocUnsafeSlow(byteCount)
  const memory = takeSpare(byteCount)
  const bytes = viewOf(memory, 0, byteCount)
  begin(bytes, memory, addSpare)
  return bytes
}

/** `lend` and `hold`. */
export function lendHeld(byteCount: number): Buffer {
  const bytes = lend(byteCount)
  hold(bytes)
  return bytes
}

/** A lent copy of the parts, back to back. */
export function lendJoined(parts: readonly Uint8Array[]): Buffer {
  const bytes = lend(parts.reduce((sum, { length }) => sum + length, 0))
  let offset = 0
  for (const part of parts) {
    assertOwned(part)
    bytes.set(part, offset)
    offset += part.length
  }
  return bytes
}

/** Treats a buffer that Node.js has just allocated as lent. It is freed when it is returned. The caller must be its only owner. */
export function adopt(bytes: Uint8Array): void {
  if (isWorthFreeing(bytes) && roundBytes <= spareBytesMax)
    begin(bytes, viewOf(bytes, 0, bytes.length), free)
}

/** Frees such a buffer at once. Nothing may refer to it. */
export function discard(bytes: Uint8Array): void {
  if (!isWorthFreeing(bytes)) return
  if (isChecking) bytes.fill(overwrittenByte)
  free(bytes)
}

/** `viewOf`, for a view that `assertOwned` will be asked about. */
export function partOf(bytes: Uint8Array, start: number, end: number): Buffer {
  const loan = currentLoanOf(bytes)
  const part = viewOf(bytes, start, end)
  if (loan !== undefined) loans.set(part, loan)
  return part
}

/** @throws InvariantError for lent bytes that were returned. So do the functions below. */
export function assertOwned(bytes: Uint8Array): void {
  currentLoanOf(bytes)
}

export const isLent = (bytes: Uint8Array): boolean => currentLoanOf(bytes) !== undefined

export function hold(bytes: Uint8Array): void {
  const loan = currentLoanOf(bytes)
  if (loan !== undefined) loan.holdCount += 1
}

/** Ends a `hold`. The bytes stay valid for as long as if they had just been lent. */
export function drop(bytes: Uint8Array): void {
  const loan = currentLoanOf(bytes)
  if (loan === undefined) return
  invariant(loan.holdCount > 0, 'B4', { byteCount: bytes.length })
  if (--loan.holdCount === 0) makeDue(loan)
}

/** Holds bytes until the work has ended. */
export async function holdDuring<Value>(
  bytes: Uint8Array,
  work: () => Promise<Value>,
): Promise<Value> {
  hold(bytes)
  try {
    return await work()
  } finally {
    drop(bytes)
  }
}

/** Ends the loan of the whole buffer, which then belongs to the garbage collector. */
export function surrender(bytes: Uint8Array): void {
  const loan = currentLoanOf(bytes)
  if (loan !== undefined) loan.memory = null
}

const isWorthFreeing = (bytes: Uint8Array): boolean =>
  bytes.length >= lentBytesMin && bytes.length === bytes.buffer.byteLength

function currentLoanOf(bytes: Uint8Array): Loan | undefined {
  const loan = loans.get(bytes) ?? loans.get(bytes.buffer)
  if (loan === undefined) return undefined
  invariant(!loan.isReturned, 'B3', { byteCount: bytes.length })
  return loan.memory === null ? undefined : loan
}

function begin(bytes: Uint8Array, memory: Buffer, dispose: Loan['dispose']): void {
  const loan = { memory, dispose, holdCount: 0, dueRound: 0, isReturned: false }
  loans.set(bytes, loan).set(memory.buffer, loan)
  roundBytes += memory.length
  makeDue(loan)
}

function makeDue(loan: Loan): void {
  if (loan.dueRound === round) return
  loan.dueRound = round
  // eslint-disable-next-line @typescript-eslint/no-floating-promises -- It cannot fail.
  if (due.push(loan) === 1) resolved.then(endRound)
}

/** A tick that is queued by a microtask runs when no microtask is left. */
function endRound(): void {
  process.nextTick(takeBack, due, round)
  due = []
  round += 1
  roundBytes = 0
}

function takeBack(candidates: readonly Loan[], endedRound: number): void {
  for (const loan of candidates) {
    const { memory } = loan
    if (memory === null || loan.holdCount > 0 || loan.dueRound !== endedRound) continue
    loan.memory = null
    loan.isReturned = true
    if (isChecking && memory.length > 0) memory.fill(overwrittenByte)
    loan.dispose(memory)
  }
}
