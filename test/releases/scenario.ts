import path from 'node:path'

import type { TestProcess } from '../../src/testing.js'
import type { Build, Environment } from './build.js'
import { releases } from './fixtures.js'
import { spyingOnRoutes } from './lists.js'

/** A directory with the data of a scenario, and the build that runs on it. */
export class Site {
  readonly build: Build
  readonly directory: string
  /** A loopback address of this release alone. Members' addresses are stored in the data, so ports cannot be drawn. */
  readonly host: string
  readonly #releaseNumber: number
  readonly #servers: TestProcess[] = []

  /** @param release the one that writes the data, as releases.json names it. */
  constructor(build: Build, directory: string, release: string) {
    this.build = build
    this.directory = directory
    this.#releaseNumber = releases.indexOf(release)
    this.host = `127.0.79.${this.#releaseNumber + 1}`
  }

  /** Where its servers list their routes. */
  get routesFile(): string {
    return this.path('routes.txt')
  }

  /** What its servers have written to standard error. */
  get log(): string {
    return this.#servers.map(({ stderr }) => stderr).join('')
  }

  /** Whether the data is from this release or a later one. */
  isSince(release: string): boolean {
    if (!releases.includes(release)) throw new Error(`${release} is not in releases.json`)
    return this.#releaseNumber >= releases.indexOf(release)
  }

  path(name: string): string {
    return path.join(this.directory, name)
  }

  run(line: string, env: Environment = {}): Promise<string> {
    return this.build.run(line, { cwd: this.directory, env })
  }

  async json<Value>(line: string, env: Environment = {}): Promise<Value> {
    return JSON.parse(await this.run(line, env)) as Value
  }

  /** Starts a server, which runs until `stop`. */
  serve(line: string, env: Environment = {}): TestProcess {
    const spying = spyingOnRoutes(this.routesFile)
    const NODE_OPTIONS = [spying['NODE_OPTIONS'], env['NODE_OPTIONS']].join(' ')
    const place = { cwd: this.directory, env: { ...spying, ...env, NODE_OPTIONS } }
    const server = this.build.start(line, place)
    this.#servers.push(server)
    return server
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill(signal)))
  }
}

/** `data` is what the release left behind; `restored` is made from its backup. */
export type Source = 'data' | 'restored'

/** Stored data of the engine or a product. The release runs it to record a fixture, and the current build to check it. */
export interface Scenario {
  readonly name: string
  /** Paths that the fixture leaves out, because they are made again. */
  readonly omitted?: readonly string[]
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
