import { hash } from 'node:crypto'

/** Whose databases these are. */
export interface DatabaseOwner {
  /** The name of the log, which no other cluster has and every recovery keeps. */
  readonly log: string
  readonly nodeId: number
}

/** A database of craton on a server. */
export interface NamedDatabase {
  readonly name: string
  readonly prefix: string
  readonly tenant: number
}

const nodeIdMax = 255
/** Earlier releases named databases by the origin, to which each recovery added a count. */
const recoveriesMax = 32

/** How the databases and roles of a node begin. */
export const prefixOf = ({ log, nodeId }: DatabaseOwner): string =>
  `craton_${hash('sha256', `${log} ${nodeId}`).slice(0, 12)}`

export const databaseName = (prefix: string, tenant: number, generation: string): string =>
  `${prefix}_${tenant}_${hash('sha256', generation).slice(0, 8)}`

/** @returns null for a database that is not craton's. */
export function parseDatabaseName(name: string): NamedDatabase | null {
  const [, prefix, tenant] = /^(craton_[0-9a-f]{12})_(\d+)_[0-9a-f]{8}$/.exec(name) ?? []
  return prefix === undefined ? null : { name, prefix, tenant: Number(tenant) }
}

/** The id of the node for every prefix that a node of this log can have used. */
export function nodesByPrefix(log: string): Map<string, number> {
  const found = new Map<string, number>()
  for (let count = 1; count <= recoveriesMax; count += 1) {
    const origin = count === 1 ? log : `${log}/${count}`
    for (let nodeId = 1; nodeId <= nodeIdMax; nodeId += 1)
      found.set(prefixOf({ log: origin, nodeId }), nodeId)
  }
  return found
}
