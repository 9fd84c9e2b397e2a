import type { CratonError } from '../../core/errors.js'
import { snapshotLost, splitFrames, sqlError, typeOf } from '../../sql/frames.js'
import type { TableWarning } from '../../sql/messages.js'
import type { Emit, Read } from '../../sql/reading.js'
import type { ReadLimits, SqlConnection, Use } from './backend.js'
import type { Database } from './database.js'

/** All clients of a tenant share PGlite's one session, and take turns in it. */
export class EmbeddedConnection implements SqlConnection {
  #pin: { readonly position: number; readonly generation: string } | null = null
  /** The database that has each of the session's cursors. */
  readonly #cursors = new Map<string, Database>()

  async read(
    use: Use,
    read: Read,
    { isPinned, ...limits }: ReadLimits,
    emit: Emit,
  ): Promise<readonly TableWarning[]> {
    const { frames, warnings } = await use(async (database) => {
      const { generation } = database.host
      if (read.fetches !== undefined && !database.cursors.has(read.fetches)) throw cursorLost()
      if (isPinned && this.#pin === null) {
        // The schema that the transaction may need is created first: `pg_dump` fails if one appears while it reads the catalog.
        await database.ask({ kind: 'era', position: database.position })
        this.#pin = { position: database.position, generation }
      }
      const pin = isPinned ? this.#pin : null
      if (pin !== null && pin.generation !== generation) throw snapshotLost()
      await database.reach(pin?.position ?? -1, Date.now() + (limits.runMsMax ?? 0))
      const request = { kind: 'read', read, pinned: pin?.position ?? null } as const
      const answer = splitFrames(await database.ask(request, limits))
      if (read.declares !== undefined && !answer.some((frame) => typeOf(frame) === 'E')) {
        this.#cursors.set(read.declares, database)
        database.cursors.add(read.declares)
      }
      return { frames: answer, warnings: database.warnings }
    })
    await emit(frames)
    return warnings
  }

  unpin(): Promise<void> {
    this.#pin = null
    return Promise.resolve()
  }

  async closeCursor(name: string): Promise<void> {
    const database = this.#cursors.get(name)
    this.#cursors.delete(name)
    database?.cursors.delete(name)
    const read = { sql: `CLOSE ${name}`, settings: new Map(), asOf: null }
    await database?.ask({ kind: 'read', read, pinned: null }).catch(() => undefined)
  }

  close(): void {
    for (const [name, database] of this.#cursors) database.cursors.delete(name)
    this.#cursors.clear()
  }
}

const cursorLost = (): CratonError =>
  sqlError(
    '34000',
    'the cursor does not exist any more, because its database was restarted, rebuilt, or closed for lack of room in projections.cache_size; declare it again',
  )
