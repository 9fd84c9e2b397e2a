import { chmod, mkdtemp, rm } from 'node:fs/promises'
import { createConnection } from 'node:net'
import type { Socket } from 'node:net'
import path from 'node:path'
import { diskTmpdir } from 'clustor/service'

/** A load of clients that each wait for their answer before they write again. */
export interface Load {
  readonly clients: number
  /** Events of one append. */
  readonly batch: number
  readonly seconds: number
}

/** What a system did under a load. */
export interface Sample {
  readonly events: number
  readonly seconds: number
  readonly p50Ms: number
  /** From the first event until the read model has the last one. */
  readonly caughtUpSeconds: number
  /** Processor time of the server's processes, the read model's included. */
  readonly cpuSeconds: number
}

/** Either store, with its read model, as the benchmark uses it. */
export interface Store {
  readonly name: string
  run(load: Load): Promise<Sample>
  stop(): Promise<void>
}

/** Runs work on a store in a directory of its own, and removes both. */
export async function withStore<Started extends Pick<Store, 'stop'>, Value>(
  start: (directory: string) => Promise<Started>,
  work: (store: Started, directory: string) => Promise<Value>,
): Promise<Value> {
  const directory = await mkdtemp(path.join(diskTmpdir(), 'craton-bench-'))
  await chmod(directory, 0o755)
  const store = await start(directory)
  try {
    return await work(store, directory)
  } finally {
    await store.stop()
    await rm(directory, { recursive: true, force: true })
  }
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((one, other) => one - other)
  return sorted[sorted.length >> 1] ?? 0
}

/** Sends appends over HTTP, a connection for each client. Plain sockets, because a client library would take more of the two
 *  processors than the server that is measured. */
export async function runHttpClients(
  port: number,
  { clients, batch, seconds }: Load,
): Promise<Pick<Sample, 'events' | 'seconds' | 'p50Ms'>> {
  const latencies: number[] = []
  const startMs = performance.now()
  const endMs = startMs + seconds * 1000
  const client = async (id: number): Promise<void> => {
    const connection = new HttpConnection(port)
    for (let sentMs = performance.now(); sentMs < endMs; sentMs = performance.now()) {
      const body = makeAppend(id, batch)
      while (!(await connection.post('/v1/tenants/1/events', body))) continue
      latencies.push(performance.now() - sentMs)
    }
    connection.close()
  }
  await Promise.all(Array.from({ length: clients }, (_, id) => client(id)))
  latencies.sort((one, other) => one - other)
  return {
    events: latencies.length * batch,
    seconds: (performance.now() - startMs) / 1000,
    p50Ms: latencies[latencies.length >> 1] ?? 0,
  }
}

/** Few enough that most events change a row of the read model. Each client has its own, since PostgreSQL would find two
 *  transactions in each other's way. */
const ids = 1000
const random = (below: number): number => Math.floor(Math.random() * below)

/** What `quakes.sql` gives PostgreSQL, event for event. */
function makeAppend(client: number, batch: number): string {
  const events = Array.from({ length: batch }, () => ({
    subject: `net${client}-1`,
    type: 'Quake',
    data: {
      id: `us${client}-${random(ids)}`,
      mag: random(80) / 10,
      place: '22km NNE of Hualian, Taiwan',
      magType: 'mww',
      status: 'reviewed',
      url: 'https://earthquake.usgs.gov/earthquakes/eventpage/us7000m9g4',
    },
  }))
  return JSON.stringify({ events })
}

/** One request at a time over a connection that stays open. */
class HttpConnection {
  readonly #socket: Socket
  #received = ''
  #answered: ((isDone: boolean) => void) | null = null
  #failed: ((error: Error) => void) | null = null

  constructor(port: number) {
    this.#socket = createConnection({ port, host: '127.0.0.1', noDelay: true })
    this.#socket.setEncoding('latin1')
    this.#socket.on('data', (text: string) => {
      this.#take(text)
    })
    this.#socket.on('error', (error) => this.#failed?.(error))
  }

  /** @returns false when the server had too much to do; the moment to come back has come then. */
  post(route: string, body: string): Promise<boolean> {
    const head = `POST ${route} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n`
    this.#socket.write(`${head}content-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`)
    return new Promise((resolve, reject) => {
      this.#answered = resolve
      this.#failed = reject
    })
  }

  close(): void {
    this.#socket.end()
  }

  #take(text: string): void {
    this.#received += text
    const bodyAt = this.#received.indexOf('\r\n\r\n') + 4
    const [, bytes = '0'] = /content-length: (\d+)/i.exec(this.#received) ?? []
    if (bodyAt < 4 || this.#received.length < bodyAt + Number(bytes)) return
    const answer = this.#received
    this.#received = ''
    const [, retryMs] = /"retry_after_ms":(\d+)/.exec(answer) ?? []
    if (answer.startsWith('HTTP/1.1 200')) this.#answered?.(true)
    else if (retryMs !== undefined) setTimeout(() => this.#answered?.(false), Number(retryMs))
    else this.#failed?.(new Error(`an append was refused: ${answer}`))
  }
}
