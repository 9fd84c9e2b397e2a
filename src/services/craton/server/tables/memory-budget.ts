// How `projections.cache_size` is shared out among embedded databases. The figures are measured with `bench/tables.ts`.
const mebibyte = 1024 * 1024

/** What the process takes without any database, mostly for PostgreSQL's compiled code. */
const processBytes = 200 * mebibyte
/** What an open database adds. */
const slotBytes = 40 * mebibyte
/** PGlite begins with this much memory, of which a database touches little. Only growth beyond it can be seen. */
const initialMemoryBytes = 128 * mebibyte

/** How many databases fit. */
export const slotsIn = (cacheBytes: number): number =>
  Math.max(1, Math.floor((cacheBytes - processBytes) / slotBytes))

/** How many slots a database fills. The memory of WebAssembly never shrinks, so one large statement counts until it is closed. */
export const slotsOf = (memoryBytes: number): number =>
  memoryBytes > initialMemoryBytes ? Math.ceil(memoryBytes / slotBytes) : 1

/** PostgreSQL's `shared_buffers` for one more database. A node with one tenant spends more on it, and on its rebuild. */
export const bufferBytesBeside = (openCount: number): number => (openCount < 2 ? 16 : 2) * mebibyte
