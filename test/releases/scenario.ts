import { ProcessCluster } from '../../src/testing.js'
import type { PreparedCluster, TestProcess } from '../../src/testing.js'
import type { Build, Environment } from './build.js'
import { releases } from './fixtures.js'
import { spyingOnRoutes } from './lists.js'

/** A directory with the data of a scenario, and the build that runs on it. */
export class Site extends ProcessCluster {
  readonly build: Build
  /** A loopback address of this release alone. Members' addresses are stored in the data, so ports cannot be drawn. */
  readonly host: string
  readonly #releaseNumber: number
  readonly #servers: TestProcess[] = []

  /** @param release the one that writes the data, as releases.json names it. */
  constructor(build: Build, prepared: PreparedCluster, release: string) {
    super(prepared)
    this.build = build
    this.#releaseNumber = releases.indexOf(release)
    this.host = `127.0.79.${this.#releaseNumber + 1}`
  }

  /** Where its servers list their routes. */
  get routesFile(): string {
    return this.path('routes.txt')
  }

  /** Whether the data is from this release or a later one. */
  isSince(release: string): boolean {
    if (!releases.includes(release)) throw new Error(`${release} is not in releases.json`)
    return this.#releaseNumber >= releases.indexOf(release)
  }

  run(line: string, env: Environment = {}): Promise<string> {
    return this.build.run(line, { cwd: this.directory, env })
  }

  async json<Value>(line: string, env: Environment = {}): Promise<Value> {
    return JSON.parse(await this.run(line, env)) as Value
  }

  /** Starts a server, which runs until `stopServers`. */
  serve(line: string, env: Environment = {}): TestProcess {
    const spying = spyingOnRoutes(this.routesFile)
    const NODE_OPTIONS = [spying['NODE_OPTIONS'], env['NODE_OPTIONS']].join(' ')
    const place = { cwd: this.directory, env: { ...spying, ...env, NODE_OPTIONS } }
    const server = this.adopt(line, this.build.start(line, place))
    this.#servers.push(server)
    return server
  }

  async stopServers(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill('SIGTERM')))
  }
}

/** The variables of a server whose clock begins an hour after a recording, however old that is. */
export const clockAfter = (recordedAtMs: number): Environment => ({
  NODE_OPTIONS: `--import=${new URL('shifted-clock.js', import.meta.url).href}`,
  CLOCK_SHIFT_MS: String(Math.round(recordedAtMs + 3_600_000 - performance.timeOrigin)),
})

/** `data` is what the release left behind; `restored` is made from its backup. */
export type Source = 'data' | 'restored'

/** Stored data of the engine or a product. The release runs it to record a fixture, and the current build to check it. */
export interface Scenario {
  readonly name: string
  /** Paths that the fixture leaves out, because they are made again. */
  readonly omitted?: readonly string[]
  /** The time that the recording process pretends to have. Default: the real time. */
  readonly recordedAtMs?: number
  /** Whether `create` kills its servers. The release then reads a copy, which leaves the files as the kill left them. */
  readonly endsWithKill?: boolean
  /** Whether a build has this part. */
  isIn(build: Build): boolean
  /** Fills `data` in an empty site, with a snapshot and a backup where the release has them. Leaves the servers running. */
  create(site: Site): Promise<void>
  /** Makes `restored` from `backup`. */
  restore?(site: Site): Promise<void>
  /** Resolves when the servers answer. */
  start(site: Site, source: Source): Promise<void>
  /** Everything that must survive, as JSON. */
  read(site: Site, source: Source): Promise<unknown>
  /** Changes what `read` returns. */
  write(site: Site, source: Source): Promise<void>
}

/** What the release itself read, stored as `expected.json` in the fixture. */
export type Expected = Partial<Record<Source, unknown>>
