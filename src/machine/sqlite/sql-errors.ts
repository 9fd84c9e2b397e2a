/** Tells the errors of a statement from those of a disk, for both drivers. */

/** By SQLite's primary result code: what the same statement gives on every replica. */
const deterministic = { ERROR: 1, TOOBIG: 18, CONSTRAINT: 19, MISMATCH: 20, RANGE: 25 }
const damage = { CORRUPT: 11, NOTADB: 26 }

/** Whether it comes from this replica's disk, memory or locks. */
export const isLocalFailure = (error: unknown): boolean =>
  resultOf(error) !== null && !isAmong(error, deterministic)

export const isDamage = (error: unknown): boolean => isAmong(error, damage)

function isAmong(error: unknown, codes: Readonly<Record<string, number>>): boolean {
  const result = resultOf(error)
  return Object.entries(codes).some(([name, number]) => result === name || result === number)
}

/** better-sqlite3 gives the name of the extended code, and `node:sqlite` its number. Null for other errors. */
function resultOf(error: unknown): string | number | null {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown }
  if (typeof errcode === 'number') return errcode & 0xff
  return typeof code === 'string' ? (/^SQLITE_([A-Z]+)/.exec(code)?.[1] ?? null) : null
}
