/** `meta/postgres-HASH`: a file for each PostgreSQL server on which this node has made databases. They outlive a change of
 *  `projections.postgres_url`, after which no erasure reaches them. */
import { hash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { writeDurably } from '../../store/durable.js'

const fileOf = (place: string): string => `postgres-${hash('sha256', place).slice(0, 8)}`

/** @param place names the databases and their server. */
export function noteServer(dataDirectory: string, place: string): void {
  const file = path.join(dataDirectory, 'meta', fileOf(place))
  if (!existsSync(file)) writeDurably(file, `${place}\n`)
}

/** A sentence for each server but the one in use. @param current its place; null for the embedded tables. */
export function describeFormerServers(dataDirectory: string, current: string | null): string[] {
  const meta = path.join(dataDirectory, 'meta')
  return readdirSync(meta)
    .filter((name) => /^postgres-[0-9a-f]+$/.test(name))
    .filter((name) => current === null || name !== fileOf(current))
    .map((name) => {
      const place = readFileSync(path.join(meta, name), 'utf8').trim()
      return `it no longer uses ${place}; drop them, and delete meta/${name} in its data directory`
    })
}
