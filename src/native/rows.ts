/** The rows of a key-value machine (native/binding/row_table_object.cc), in the order in which JavaScript compares their keys.
 *  Every method throws ERR_INVALID_ARGUMENT for an argument of another type or out of range. */
export interface NativeRows {
  count(): number
  /** The lengths of all keys and values together. */
  contentBytes(): number
  /** Writes the version as a float64 into `target`, and after it the value if that fits.
   *  @returns the length of the value; -1 if there is no such key. */
  get(key: string, target: Uint8Array): number
  put(key: string, value: Uint8Array, version: number): void
  remove(key: string): void
  /** Makes `applyPlain` stop at this key, until it is next written. */
  markLeased(key: string): void
  /** How many keys are less than this one. */
  rank(key: string): number
  /** Rows in the layout of a snapshot, up to the one that reaches `bytesMax`. `next` is the first key of the range that they lack. */
  page(
    start: string,
    end: string | null,
    rowsMax: number,
    bytesMax: number,
  ): { readonly bytes: Buffer; readonly next: string | null }
  /** Applies commands as long as they are plain (native/rows/plain_commands.h), and writes their results and changes.
   *  @param progress the next position, the end of the batch, and the chunk's end, counted bytes and last version. It is updated.
   *  @returns whether it stopped because the chunk is full. */
  applyPlain(
    bytes: Uint8Array,
    ranges: Uint32Array,
    indexes: Float64Array,
    results: Uint8Array,
    resultEnds: Float64Array,
    chunk: Uint8Array,
    progress: Float64Array,
  ): boolean
  /** Frees what cleared copies held and compacts slabs, for about so many rows. @returns whether more is to be done. */
  tidy(rowBudget: number): boolean
  /** Empties this table. Its copies are not affected. */
  clear(): void
}

/** Makes an empty table, or a copy in constant time. */
export type NativeRowsClass = new (original?: NativeRows) => NativeRows
