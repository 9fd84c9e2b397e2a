import { randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { hashOf } from '../base/hash.js'
import { addressOf } from '../state/address.js'
import type { Parts } from '../state/journal.js'
import type { Limits } from '../state/types.js'
import { snapshotBytes } from './engine-memory.js'
import type { Snapshot } from './engine-memory.js'
import { traces } from './engine.js'
import type { Engine, Occupant } from './engine.js'
import type { Engines } from './engines.js'
import type { FetchAnswer, HostRequest } from './guest/bridge.js'
import { HostServices } from './host-services.js'
import { loadMsOf } from './protocol.js'
import type {
  DeclaredOffers,
  Notice,
  Piece,
  Progress,
  Sandbox,
  SandboxPlan,
  Timing,
  TurnInput,
} from './protocol.js'
import { unpackScript } from './script-format.js'
import { StackMapper } from './stack-mapper.js'
import { inTimeZone } from './time-zone.js'

/** A script whose module has been evaluated. Each of its instances begins as this snapshot. */
export interface LoadedScript {
  readonly snapshot: Snapshot
  /** What the snapshot holds, its own base included. */
  readonly bytes: number
  /** What the module logged while it loaded; the first instance reports it. */
  readonly notices: Notice[]
  readonly stacks: StackMapper
}

/** What stays the same for the life of a sandbox. */
interface Settings {
  readonly limits: Limits
  readonly timeZone: string | undefined
  readonly stacks: StackMapper
}

/** A copy of a sandbox that reads a response while it arrives. */
interface Preview {
  readonly call: number
  readonly copy: JavaScriptSandbox
  /** What it has read; null once the sandbox has had another answer, and so differs from it. */
  pieces: Piece[] | null
}

/** A script that needs more heap than this gets a base of its own, so that its instances do not each hold a copy. */
const sharedBaseBytesMax = 64 * 1024

/** An instance of a JavaScript agent: a snapshot of QuickJS, itself compiled to WebAssembly. It runs in any engine of its worker, and
 *  shares nothing that it can change with another instance. */
export class JavaScriptSandbox implements Sandbox, Occupant {
  isStreaming = false
  readonly #engines: Engines
  readonly #settings: Settings
  /** Out of date while the sandbox is in an engine. */
  #snapshot: Snapshot
  #engine: Engine | null = null
  #services: HostServices
  #computedMs = 0
  #deadline = 0
  /** The clock at the start of the turn. */
  #startedAt = 0
  /** The room in its heap after its first turn. */
  #freeBytes: number | undefined
  #isSeeded = false
  /** It may have cached an answer in a variable, which a retry or a takeover in a new instance would not find. */
  #hasAnswers = false
  #preview: Preview | null = null

  /** Evaluates the module. `engines` must be prepared for the plan's limit, here and before each step. */
  static load(
    engines: Engines,
    { name, code, limits, loading, timeZone }: SandboxPlan,
  ): LoadedScript {
    const { version, polyfills, source, sourceMap } = unpackScript(code)
    const stacks = new StackMapper(`${name}.js`, sourceMap)
    const turnMs = loadMsOf({ code, limits })
    const { at = Date.now(), seed = randomBytes(16).toString('hex') } = loading ?? {}
    const services = new HostServices(at, seed)
    const settings = { limits: { ...limits, turnMs }, timeZone, stacks }
    const loader = new JavaScriptSandbox(engines, settings, engines.empty, services)
    try {
      return loader.#run((engine) => {
        const { memory } = engine
        const emptyBytes = memory.heapBytes
        engine.call('prepare', seed, String(version))
        if (polyfills !== '') engine.runScript(polyfills, 'caxton/web.js')
        engine.adopt(source, `${name}.js`)
        const isLarge = memory.heapBytes - emptyBytes > sharedBaseBytesMax
        const snapshot = isLarge ? memory.captureBase() : memory.capture(engines.empty)
        const bytes = isLarge ? memory.heapBytes : snapshotBytes(snapshot)
        return {
          snapshot,
          bytes: bytes + sourceMap.length,
          notices: services.takeNotices(),
          stacks,
        }
      })
    } finally {
      loader.dispose()
    }
  }

  static start(
    engines: Engines,
    { snapshot, notices, stacks }: LoadedScript,
    { name, key, limits, env, state, timeZone }: SandboxPlan,
  ): JavaScriptSandbox {
    const services = new HostServices(0, '', notices.splice(0))
    const sandbox = new JavaScriptSandbox(engines, { limits, timeZone, stacks }, snapshot, services)
    try {
      const given = [env, state, addressOf(name, key)].map((value) => JSON.stringify(value))
      sandbox.#run((engine) => engine.call('start', ...given))
      return sandbox
    } catch (error) {
      sandbox.dispose()
      throw error
    }
  }

  private constructor(
    engines: Engines,
    settings: Settings,
    snapshot: Snapshot,
    services: HostServices,
  ) {
    this.#engines = engines
    this.#settings = settings
    this.#snapshot = snapshot
    this.#services = services
  }

  begin({ message, text, at, seed }: TurnInput): Progress {
    this.#computedMs = 0
    this.#startedAt = at
    this.#isSeeded = seed !== undefined
    this.#endPreview()
    this.#services = new HostServices(at, seed ?? message.message_id, this.#services.takeNotices())
    return this.#run((engine) => {
      const result = engine.call('begin', text, seed ?? String(hashOf(message.message_id)))
      // A handler that is not async may still have started promises.
      const isOver = result !== '' && (seed === undefined || !engine.hasJobs())
      return this.#progress(isOver ? result : settle(engine))
    })
  }

  answer(
    call: number,
    answer: string,
    { at, parts, outlivesFailure }: Partial<Timing> = {},
  ): Progress {
    const [pieces, rest] = parts === undefined ? [[], answer] : split(answer, parts)
    this.#hasAnswers ||= this.#isSeeded
    const preview = this.#preview
    const hasRead = preview?.call === call && isDeepStrictEqual(preview.pieces, pieces)
    if (hasRead) this.#goOnFrom(preview.copy)
    if (preview?.call === call) this.#endPreview()
    else if (preview !== null) preview.pieces = null
    for (const piece of hasRead ? [] : pieces) this.#feed(call, piece)
    return this.#run((engine) => {
      engine.call('answer', String(call), rest, this.#advance(at), String(outlivesFailure))
      const result = settle(engine)
      // `#run` reports the limit in place of the error that it has caused.
      if (
        (engine.memory.isExhausted || this.isOverdue()) &&
        'failure' in (JSON.parse(result) as object)
      )
        throw new Error('it exceeded a limit')
      return this.#progress(result)
    })
  }

  /** Shows what the agent will write once a call is answered. A copy of the sandbox reads the response while it arrives, so a response
   *  that breaks off has no effect. If the committed answer has the pieces that the copy has read, the turn goes on from the copy. */
  preview(given: Piece & { readonly call: number; readonly isFirst: boolean }): Notice[] {
    const { call, part, at, isFirst } = given
    if (isFirst) {
      this.#endPreview()
      this.#preview = { call, copy: this.#fork(), pieces: [] }
    }
    if (this.#preview?.call !== call) return []
    const { copy, pieces } = this.#preview
    pieces?.push({ part, at })
    try {
      copy.#feed(call, { part, at })
    } catch {
      // The sandbox itself meets the same error when it reads the answer.
      this.#endPreview()
    }
    return copy.#services.newOutput()
  }

  takeNotices(): Notice[] {
    const { stacks } = this.#settings
    return this.#services
      .takeNotices()
      .map((notice) => (typeof notice === 'string' ? stacks.map(notice) : notice))
  }

  /** What the agent exports for MCP clients; refuses a file without a handler. */
  offers(): DeclaredOffers {
    return JSON.parse(this.#run((engine) => engine.call('offers'))) as DeclaredOffers
  }

  memoryBytes(): number {
    const grownBytes = (this.#engine?.memory.heapBytes ?? 0) - 4 * this.#snapshot.heap.words
    const copyBytes = this.#preview?.copy.memoryBytes() ?? 0
    return snapshotBytes(this.#snapshot) + Math.max(grownBytes, 0) + copyBytes
  }

  /** QuickJS cannot measure its allocations here, and so may collect cyclic garbage too late. A new instance is cheap. */
  isWorn(): boolean {
    const freeBytes = this.#engine?.memory.freeBytes ?? Infinity
    this.#freeBytes ??= freeBytes
    return this.#hasAnswers || this.#services.hasDrawn || freeBytes < this.#freeBytes / 2
  }

  dispose(): void {
    this.#endPreview()
    if (this.#engine !== null) this.#engine.occupant = null
    this.#engine = null
  }

  leave(engine: Engine): void {
    this.#snapshot = engine.memory.capture(this.#snapshot)
    this.#engine = null
    this.#engines.left.add(this)
  }

  serve(request: string): string {
    const { timeZone } = this.#settings
    return JSON.stringify(
      this.#services.serve(JSON.parse(request) as HostRequest, timeZone) ?? null,
    )
  }

  isOverdue(): boolean {
    return performance.now() > this.#deadline
  }

  /** The copy runs next, so it gets the engine. */
  #fork(): JavaScriptSandbox {
    const engine = this.#engine
    if (engine !== null) this.leave(engine)
    const services = this.#services.fork()
    const copy = new JavaScriptSandbox(this.#engines, this.#settings, this.#snapshot, services)
    copy.isStreaming = true
    copy.#startedAt = this.#startedAt
    copy.#computedMs = this.#computedMs
    copy.#occupy(engine)
    return copy
  }

  #goOnFrom(copy: JavaScriptSandbox): void {
    this.#snapshot = copy.#snapshot
    this.#services = copy.#services
    this.#computedMs = copy.#computedMs
    this.#occupy(copy.#engine)
    copy.#engine = null
  }

  #occupy(engine: Engine | null): void {
    this.#engine = engine
    if (engine !== null) engine.occupant = this
  }

  /** The calls that the agent makes meanwhile are reported after the whole answer. */
  #feed(call: number, { part, at }: Piece): void {
    this.#run((engine) => {
      engine.call('feed', String(call), part, this.#advance(at))
      do engine.runJobs()
      while (engine.call('runDeferred') !== '')
    })
  }

  /** @returns how far the clock has moved in this turn, in milliseconds. */
  #advance(at: number | undefined): string {
    if (at === undefined) return '0'
    this.#services.now = Math.max(this.#services.now, at)
    return String(this.#services.now - this.#startedAt)
  }

  #endPreview(): void {
    this.#preview?.copy.dispose()
    this.#preview = null
  }

  #progress(text: string): Progress {
    const progress = Object.assign(JSON.parse(text) as Progress, { notices: this.takeNotices() })
    if (progress.kind !== 'waiting' || typeof progress.failure !== 'string') return progress
    return { ...progress, failure: this.#settings.stacks.map(progress.failure) }
  }

  /** Makes an error of the guest name the author's files. */
  #mapStacks(error: unknown): unknown {
    if (!(error instanceof Error)) return error
    const { stacks } = this.#settings
    const trace = traces.get(error)
    if (trace === undefined) error.message = stacks.map(error.message)
    else traces.set(error, stacks.map(trace))
    return error
  }

  /** Runs the guest within its limits, and with the clock and the time zone of its turn. */
  #run<Value>(step: (engine: Engine) => Value): Value {
    const { memoryBytes, turnMs } = this.#settings.limits
    const engine = (this.#engine ??= this.#engines.take(memoryBytes, this, this.#snapshot))
    const [start, realNow] = [performance.now(), Date.now]
    this.#deadline = start + turnMs - this.#computedMs
    Date.now = () => this.#services.now
    try {
      return inTimeZone(this.#settings.timeZone, () => engine.guard(() => step(engine)))
    } catch (cause) {
      if (this.isOverdue()) throw new Error(`it computed for more than ${turnMs} ms`, { cause })
      if (!engine.memory.isExhausted) throw this.#mapStacks(cause)
      const remedy = 'raise --memory, or limits.memoryBytes in app.yaml'
      throw new Error(`it ran out of memory: it may use ${memoryBytes} bytes; ${remedy}`, { cause })
    } finally {
      Date.now = realNow
      this.#computedMs += performance.now() - start
    }
  }
}

/** Runs promise jobs and zero-delay timers until the turn ends or waits for the host. */
function settle(engine: Engine): string {
  for (;;) {
    engine.runJobs()
    const result = engine.call('take')
    if (result !== '') return result
  }
}

/** @returns the pieces of a streamed response, and an answer with the rest of its body. */
function split(answer: string, parts: Parts): [pieces: Piece[], rest: string] {
  const { value } = JSON.parse(answer) as { value: FetchAnswer & { body: string } }
  let end = 0
  const pieces = parts.map(([characters, at]) => ({
    part: JSON.stringify({ ...value, body: value.body.slice(end, (end += characters)) }),
    at,
  }))
  return [pieces, JSON.stringify({ value: { ...value, body: value.body.slice(end) } })]
}
