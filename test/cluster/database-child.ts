// A node of cluster-node.ts that also holds the database of a history.
import { rowsDatabase, rowsPartition } from '../history/sql-rows.js'
import { node } from './cluster-node.js'

await node.replicate(rowsPartition, rowsDatabase, { timeoutMs: 600_000 })
