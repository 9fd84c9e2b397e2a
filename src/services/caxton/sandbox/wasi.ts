import { createHash } from 'node:crypto'
import { ConsoleStdout, WASI, wasi as codes } from '@bjorn3/browser_wasi_shim'
import type { Fd } from '@bjorn3/browser_wasi_shim'
import type { SandboxPlan, TurnInput } from './protocol.js'

/** What a module hands to its host in a turn lies outside its own memory, so it needs a bound of its own. */
const handedBytesMax = 32 * 1024 * 1024
const callBytes = 64
const logLinesMax = 200
const subscriptionBytes = 48
const growingCalls = ['fd_allocate', 'fd_filestat_set_size', 'path_create_directory', 'path_link']

/** WASI preview 1 for one instance. Files are read-only; clock and random bytes follow from the turn, so that it can be replayed. */
export class System {
  readonly wasi: WASI
  /** An output whose lines become the agent's log. */
  readonly logOutput = this.output((bytes) => this.#logged.push(bytes))
  readonly #logged: Uint8Array[] = []
  #handedBytes = 0
  #at = 0
  #passedNs = 0n
  #seed = ''
  #draws = 0

  constructor(
    { name, env }: SandboxPlan,
    words: readonly string[],
    files: (system: System) => Fd[],
  ) {
    const variables = Object.entries(env).map(([key, value]) => `${key}=${value}`)
    this.wasi = new WASI([name, ...words], variables, files(this), { debug: false })
  }

  get imports(): WebAssembly.ModuleImports {
    const given = this.wasi.wasiImport
    return {
      ...given,
      ...Object.fromEntries(growingCalls.map((name) => [name, () => codes.ERRNO_ROFS])),
      path_open: (...values: number[]) => {
        this.spend(0)
        const creates = ((values[4] ?? 0) & codes.OFLAGS_CREAT) !== 0
        return creates ? codes.ERRNO_ROFS : given.path_open?.(...values)
      },
      clock_time_get: (_clock: number, _precision: bigint, out: number) => this.#readClock(out),
      random_get: (out: number, bytes: number) => this.#draw(out, bytes),
      poll_oneoff: this.#poll.bind(this),
    }
  }

  begin({ at, message, seed }: TurnInput): void {
    this.#handedBytes = 0
    this.#seed = seed ?? message.message_id
    this.#draws = 0
    // Runtimes abort when their clock goes back.
    if (this.#passedNs > 0n && nanosOf(at) < this.#nowNs()) return
    this.#at = at
    this.#passedNs = 0n
  }

  output(take: (bytes: Uint8Array) => void): Fd {
    return new ConsoleStdout((bytes) => {
      this.spend(bytes.length)
      take(bytes.slice())
    })
  }

  /** The last lines that were logged since the call before. */
  takeLog(): string[] {
    if (this.#logged.length === 0) return []
    return String(Buffer.concat(this.#logged.splice(0)))
      .trimEnd()
      .split('\n')
      .slice(-logLinesMax)
  }

  spend(bytes: number): void {
    this.#handedBytes += callBytes + bytes
    if (this.#handedBytes > handedBytesMax)
      throw new Error(`it put out more than ${handedBytesMax} bytes in one turn`)
  }

  #memory(): DataView {
    return new DataView(this.wasi.inst.exports.memory.buffer)
  }

  #nowNs(): bigint {
    return nanosOf(this.#at) + this.#passedNs
  }

  /** Each look takes a microsecond, so that a loop that waits for the clock ends. */
  #readClock(out: number): number {
    this.#passedNs += 1_000n
    this.#memory().setBigUint64(out, this.#nowNs(), true)
    return codes.ERRNO_SUCCESS
  }

  #draw(out: number, bytes: number): number {
    this.#draws += 1
    const target = new Uint8Array(this.#memory().buffer, out, bytes)
    target.set(
      createHash('shake256', { outputLength: bytes })
        .update(`${this.#seed} ${this.#draws}`)
        .digest(),
    )
    return codes.ERRNO_SUCCESS
  }

  /** Files are always ready, and sleeping moves the clock instead of holding up the worker. */
  #poll(subscriptions: number, out: number, count: number, countOut: number): number {
    const memory = this.#memory()
    const waits = Array.from({ length: count }, (_, position) =>
      this.#readWait(subscriptions + position * subscriptionBytes),
    )
    const [first] = waits.sort((left, right) => Number(left.ns - right.ns))
    if (first === undefined) return codes.ERRNO_INVAL
    if (first.ns > 0n) this.#passedNs += first.ns
    new codes.Event(first.userdata, codes.ERRNO_SUCCESS, first.type).write_bytes(memory, out)
    memory.setUint32(countOut, 1, true)
    return codes.ERRNO_SUCCESS
  }

  #readWait(offset: number): { userdata: bigint; type: number; ns: bigint } {
    const memory = this.#memory()
    const { userdata, eventtype: type, timeout } = codes.Subscription.read_bytes(memory, offset)
    if (type !== codes.EVENTTYPE_CLOCK) return { userdata, type, ns: 0n }
    const isAbsolute = (memory.getUint16(offset + 40, true) & 1) === 1
    return { userdata, type, ns: isAbsolute ? timeout - this.#nowNs() : timeout }
  }
}

const nanosOf = (ms: number): bigint => BigInt(ms) * 1_000_000n
