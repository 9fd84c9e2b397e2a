/** Finds the files that a continuous backup has lost, for example to a bucket's expiry rule. It lists folders, and reads only the
 *  increments of the last days. */
import { segmentName } from '../store/segments.js'
import type { BackupManifest, Increment } from './manifest.js'
import {
  idsFolder,
  incrementName,
  incrementsFolder,
  keysFolder,
  keysName,
  numberOf,
  parseManifest,
} from './manifest.js'
import type { BackupStore } from './stores.js'
import { getText } from './stores.js'

/** @returns their names; `*` stands for the random part of a name that is no longer known. */
export async function findMissingFiles(
  store: BackupStore,
  { increment }: BackupManifest,
  segmentCount: number,
): Promise<string[]> {
  const present = new Set(await store.list('log'))
  const segments = Array.from({ length: segmentCount }, (_, at) => `log/${segmentName(at)}`).filter(
    (name) => !present.has(name),
  )
  // Without increments, every round writes all other files again.
  if (increment === undefined) return segments
  return [
    ...segments,
    ...(await missingIncrement(store, increment)),
    ...(await missingKeys(store, increment)),
    ...(await missingIds(store, increment)),
  ]
}

/** The rounds must be present without a gap, back to one that has no predecessor. */
async function missingIncrement(store: BackupStore, { id }: Increment): Promise<string[]> {
  const names = await listComplete(store, incrementsFolder)
  if (!names.includes(incrementName(id))) return [incrementName(id)]
  const rounds = new Set(names.map(numberOf))
  let first = numberOf(id)
  while (rounds.has(first - 1)) first -= 1
  const oldest = await readIncrement(store, names.find((name) => numberOf(name) === first) ?? '')
  return oldest?.previous === null ? [] : [incrementName(oldest?.previous ?? '*')]
}

async function missingKeys(
  store: BackupStore,
  { id, keys_round: keysRound }: Increment,
): Promise<string[]> {
  const rounds = new Set((await listComplete(store, keysFolder)).map(numberOf))
  const missing = (await store.get(keysName)) === null ? [keysName] : []
  for (let round = keysRound + 1; round <= numberOf(id); round += 1)
    if (!rounds.has(round)) missing.push(`${keysFolder}/*${round}-*.ndjson`)
  return missing
}

async function missingIds(store: BackupStore, head: Increment): Promise<string[]> {
  const present = new Set(await store.list(idsFolder))
  const missing: string[] = []
  // A round has no ids of a day later than the one after its `first_day`.
  for (
    let round: Increment | undefined = head;
    round !== undefined && round.first_day + 1 >= head.first_day;
  ) {
    const { id, ids, previous }: Increment = round
    missing.push(...ids.filter((name) => numberOf(name) >= head.first_day && !present.has(name)))
    if (previous === null || numberOf(previous) >= numberOf(id)) break
    round = await readIncrement(store, incrementName(previous))
  }
  return missing
}

async function listComplete(store: BackupStore, folder: string): Promise<string[]> {
  return (await store.list(folder)).filter((name) => !name.endsWith('.part'))
}

async function readIncrement(store: BackupStore, name: string): Promise<Increment | undefined> {
  const text = await getText(store, name)
  return text === null ? undefined : parseManifest(text, name).increment
}
