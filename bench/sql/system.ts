/** What `clustor bench sql` measures. */

/** Through libSQL's client: tpcb as one batch, tpcb as a transaction of Drizzle, and transactions of many statements. */
const libraryLoads = ['batch', 'drizzle', 'inserts-100', 'inserts-1000'] as const
export type LibraryLoad = (typeof libraryLoads)[number]

/** Ordinary code of Drizzle (shop.ts) and of Prisma (prisma.ts), which runs inside the nodes. */
const shopLoads = [
  'orm-point',
  'orm-stale',
  'orm-join',
  'orm-write',
  'orm-transaction',
  'orm-libsql',
  'orm-leader',
  'orm-mix',
  'prisma',
] as const
export type ShopLoad = (typeof shopLoads)[number]
export type DrizzleLoad = Exclude<ShopLoad, 'prisma'>

/** The first three are pgbench's `tpcb-like`, `simple-update` and `select-only`. `uncached` is `tpcb` without the page cache. */
export const loadNames = [
  'tpcb',
  'update',
  'select',
  'uncached',
  ...libraryLoads,
  ...shopLoads,
] as const
export type LoadName = (typeof loadNames)[number]

export const isLibraryLoad = (load: LoadName): load is LibraryLoad =>
  (libraryLoads as readonly string[]).includes(load)

export const isShopLoad = (load: LoadName): load is ShopLoad =>
  (shopLoads as readonly string[]).includes(load)

const variants: Partial<Record<LoadName, ShopLoad>> = {
  'orm-stale': 'orm-point',
  'orm-libsql': 'orm-transaction',
  'orm-leader': 'orm-transaction',
}

/** A variant runs the code of another load through another client of clustor. On PostgreSQL, the two are the same.
 *  @returns that other load, or `load` if it is no variant. */
export const baseLoadOf = (load: LoadName): LoadName => variants[load] ?? load

/** For each unit of pgbench's scale, which has one branch. */
export const accountsPerBranch = 100_000
export const tellersPerBranch = 10

export interface Load {
  readonly load: LoadName
  readonly clients: number
  readonly seconds: number
}

export interface Sample {
  readonly perSecond: number
  /** Only of clustor. */
  readonly nodes?: NodeFigures
}

export interface NodeFigures {
  readonly p99Ms: number
  /** Of all nodes, for one transaction. */
  readonly cpuUs: number
  /** What the disk has written for one transaction, for all nodes and any other process. NaN where the system does not tell. */
  readonly writtenBytes: number
  /** The system calls with which all nodes write to files and sockets, for one transaction. NaN where the system does not tell. */
  readonly writeCalls: number
  /** How often the leader's event loop has slept for one transaction, also while it was idle. NaN where the system does not tell. */
  readonly leaderWaits: number
  /** The longest delay of any node's event loop. */
  readonly stallMs: number
  /** Of the largest node. */
  readonly residentBytes: number
  readonly elections: number
}

export interface SystemSettings {
  /** Empty, and removed afterwards. */
  readonly directory: string
  readonly scale: number
  readonly clientsMax: number
  /** Whether a load needs the shop's tables. */
  readonly hasShop: boolean
  /** A built checkout of clustor that runs the nodes, instead of this one. */
  readonly checkout?: string | undefined
  readonly signal: AbortSignal
}

/** Three replicas with filled tables. */
export interface SqlSystem extends AsyncDisposable {
  readonly version: string
  measure(load: Load): Promise<Sample>
  /** Only of clustor: the seconds from a kill of all nodes under tpcb until they run and have answered a write. */
  measureRestart?(load: Omit<Load, 'load'>): Promise<number>
}
