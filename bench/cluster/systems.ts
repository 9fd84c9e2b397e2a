/** The operations that `--load` selects. `put` overwrites keys, `insert` puts new ones, and `first` is the first puts of new processes. `propose` and `command` run inside the leader's process; the others go through a client. */
export const loadNames = ['put', 'insert', 'get', 'propose', 'command', 'first'] as const

/** One of `loadNames`. */
export type LoadName = (typeof loadNames)[number]

/** Whether a load runs inside the leader's process. */
export const isEmbedded = (load: LoadName): boolean => load === 'propose' || load === 'command'

/** The generator for etcd repeats one prepared request, so it cannot make new keys. */
export const isForEtcd = (load: LoadName): boolean => !isEmbedded(load) && load !== 'insert'

/** From this size on, the number of keys decides how much state a system has to keep. */
export const largeValueBytesMin = 4096

/** The load `first` ends after so many puts of one client. */
export const firstPutsCount = 1_000

/** Every other load runs for this long before it is measured, so that its clients are in step and the slice before it has ebbed. */
export const leadMs = 250

/** What is asked of a system in one measurement. */
export interface LoadShape {
  /** `put` by default. */
  readonly load?: LoadName
  /** Closed-loop clients. With `rate`, the number of callers that the requests are spread over. */
  readonly clients: number
  /** Requests per second of an open loop; null or absent for a closed loop. */
  readonly rate?: number | null
  readonly seconds: number
  readonly payloadBytes: number
}

/** What one measurement of a system gave. */
export interface LoadSample {
  readonly operationsPerSecond: number
  readonly failed: number
  readonly p50Us: number
  readonly p99Us: number
  readonly p999Us: number
  /** CPU time of all server processes together for one operation, microseconds. */
  readonly serverCpuUs: number
  /** Resident memory of all server processes together. */
  readonly serverBytes: number
  /** Payload bytes of the operations, in millions. */
  readonly megabytesPerSecond: number
  /** Of V8 in an average node, for each GiB of payloads. Absent for etcd. */
  readonly fullCollectionsPerGib?: number
  /** The longest delay of the leader's event loop. Only with a host's heap. */
  readonly loopDelayMaxUs?: number
}

/** The processes that a measurement watches. */
export interface Servers {
  readonly pids: readonly number[]
  /** See collections.ts; null if they do not count. */
  readonly collectionsFile: string | null
}

/** Three running server processes and what loads them. */
export interface LoadedSystem {
  readonly name: string
  /** Ids of the server processes. */
  readonly pids: readonly number[]
  /** Names the load generator of a measurement. */
  loaderOf(shape: LoadShape): string
  load(shape: LoadShape, signal: AbortSignal): Promise<LoadSample>
  stop(): Promise<void>
}
