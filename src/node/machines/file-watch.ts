/** Looks after the SQLite files of a node: gives each its wanted format and key, and scrubs its pages. */
import { ClustorError, messageOf } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { FileCare } from '../../machine/storage/file-host.js'
import type { Replica } from '../../replica/replica.js'
import { unlessAborted } from '../../replica/snapshots/unless-aborted.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import { readText } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import type { Authority } from '../control/authority.js'
import type { PeerNetwork } from '../members/peer-network.js'
import { handOver } from '../common/hand-over.js'
import { WatchedReplicas } from '../common/watched-replicas.js'

/** What the watch needs from its node. */
export interface FileWatchPorts extends Pick<PeerNetwork, 'callReplica'> {
  readonly config: NodeConfig
  readonly tasks: TaskGroup
  readonly members: { readonly hasControl: boolean }
  readonly authority: Pick<Authority, 'mayUse'>
  readonly host: { readonly databaseKeyEpoch: number }
}

interface Watched {
  readonly replica: Replica
  readonly machine: TypedMachine
  readonly file: FileCare
  /** `claiming`: it wants to be the one replica of its partition that converts its file. */
  work: 'none' | 'claiming' | 'rewriting' | 'scrubbing'
  /** Why the last conversion or re-encryption has failed. */
  failure: string | null
  retryAtMs: number
  scrubAtMs: number
}

type FileProblem = Omit<MachineProblemFacts, 'partition'>

const checkMs = 500
const callTimeoutMs = 1_000
const retryMs = 30_000
/** Two replicas that have claimed the turn at once both wait, for a random part of this. */
const backOffMs = 2_000
/** A leader converts a smaller file without handing over. */
const handOverBytes = 8 * 1024 * 1024
const blockedMsMin = 10_000

export class FileWatch {
  readonly #ports: FileWatchPorts
  readonly #watched: WatchedReplicas<Watched>
  /** One file at a time takes disk space and a thread. */
  #rewriting: Watched | null = null

  constructor(ports: FileWatchPorts) {
    this.#ports = ports
    this.#watched = new WatchedReplicas(() =>
      ports.tasks.every('look after its database files', checkMs, () => this.#checkAll()),
    )
  }

  add(replica: Replica, machine: TypedMachine): void {
    const { file } = machine.state
    if (file === null) return
    const scrubAtMs = performance.now() + this.#ports.config.options.scrubIntervalMs
    const watched = { replica, machine, file, failure: null, retryAtMs: 0, scrubAtMs }
    this.#watched.add({ ...watched, work: 'none' })
    noteVoters(watched)
  }

  peerHandlers(): PeerHandlers {
    return {
      'is-converting': (request) => {
        const work = this.#watched.get(readText(request, 'partition'))?.work
        return Promise.resolve({ isConverting: work === 'claiming' })
      },
    }
  }

  problems(): MachineProblemFacts[] {
    return this.#watched
      .running()
      .filter(({ machine }) => machine.state.isOnDisk)
      .flatMap((watched) =>
        [blockedProblem(watched), this.#formatProblem(watched)].flatMap((problem) =>
          problem === null ? [] : { partition: watched.replica.name, ...problem },
        ),
      )
  }

  #formatProblem({ file, failure }: Watched): FileProblem | null {
    const { config, host, authority, members } = this.#ports
    const option = config.options.databaseFormat
    const isDemanded = option === 'encrypted' && file.format !== 'encrypted'
    if (failure !== null) return { kind: 'unconverted', error: failure, isDemanded }
    const isExpected = isDemanded || (option === 'auto' && host.databaseKeyEpoch > 0)
    if (!isExpected || file.wantedFormat === 'encrypted') return null
    const problem = { kind: 'unencrypted', isDemanded } as const
    if (file.driverProblem !== null)
      return { ...problem, lacks: 'driver', error: file.driverProblem }
    if (host.databaseKeyEpoch === 0)
      return { ...problem, lacks: 'key', error: 'the node has no data key' }
    if (!members.hasControl)
      return { ...problem, lacks: 'machines', error: 'the node runs without the option machines' }
    return authority.mayUse('page-store')
      ? { ...problem, lacks: 'option', error: 'the node has keys for its log' }
      : { ...problem, lacks: 'gate', error: 'the upgrade of the cluster is not finalized' }
  }

  #checkAll(): void {
    const nowMs = performance.now()
    if (this.#rewriting?.work === 'none' || this.#rewriting?.replica.isStopped)
      this.#rewriting = null
    for (const watched of this.#watched.takeDue()) {
      noteVoters(watched)
      if (watched.file.failure !== null) watched.replica.fail(watched.file.failure)
      if (watched.replica.isStopped || watched.work !== 'none') continue
      if (!this.#needsRewrite(watched.file)) watched.failure = null
      else if (this.#rewriting === null && nowMs >= watched.retryAtMs) {
        this.#rewriting = watched
        this.#begin(watched, 'rewriting', () => this.#rewrite(watched))
        continue
      }
      if (nowMs >= watched.scrubAtMs) this.#begin(watched, 'scrubbing', () => this.#scrub(watched))
    }
  }

  #needsRewrite({ format, wantedFormat, keyEpoch }: FileCare): boolean {
    return format !== wantedFormat || (keyEpoch > 0 && keyEpoch < this.#ports.host.databaseKeyEpoch)
  }

  /** The inspection of a state reports any damage that the work finds. */
  #begin(watched: Watched, work: Watched['work'], run: () => Promise<void>): void {
    const end = (): void => void (watched.work = 'none')
    watched.work = work
    run().then(end, end)
  }

  async #rewrite(watched: Watched): Promise<void> {
    const { file } = watched
    try {
      await (file.format === file.wantedFormat ? file.reencrypt() : this.#convert(watched))
      watched.failure = null
    } catch (error) {
      const isPassing = error instanceof ClustorError && error.code === 'ERR_ABORTED'
      watched.failure = isPassing ? null : messageOf(error)
      watched.retryAtMs = performance.now() + (isPassing ? backOffMs : retryMs)
    }
  }

  async #convert(watched: Watched): Promise<void> {
    const { replica, machine, file } = watched
    const { snapshots } = replica
    watched.work = 'claiming'
    // A conversion would end the copy that a peer or a backup is reading.
    if (snapshots.copies.streamed !== null || (await this.#isPeerConverting(replica))) {
      watched.retryAtMs = performance.now() + Math.random() * backOffMs
      return
    }
    await snapshots.exclusively(async (signal) => {
      // Seals would vouch for any damage that the file has already.
      await file.verify(signal)
      // A leader that cannot hand over converts anyway, and its callers wait.
      if (file.bytes > handOverBytes)
        await handOver(replica, { isPlanned: true }).catch(() => undefined)
      const converted = replica.betweenBatches(async () => {
        // A snapshot or a switch may have brought a page log meanwhile, which a plain file cannot apply.
        const format = file.wantedFormat
        if (format !== file.format) await machine.convertFile(format, signal)
      })
      await unlessAborted(converted, signal)
    })
  }

  /** Each replica claims the turn before it asks, so two that can reach each other never both get it. */
  async #isPeerConverting(replica: Replica): Promise<boolean> {
    const { partition, voters, configuration, replica: self } = replica.status()
    const answers = [...voters, ...configuration.learners]
      .filter((id) => id !== self)
      .map((id) =>
        this.#ports.callReplica(id, { call: 'is-converting', partition }, callTimeoutMs).then(
          ({ isConverting }) => isConverting === true,
          () => false,
        ),
      )
    return (await Promise.all(answers)).includes(true)
  }

  /** Keeps the pace of the log's scrubber. */
  async #scrub(watched: Watched): Promise<void> {
    const { scrubPassMs, scrubIntervalMs, scrubStepBytes, scrubPaused } = this.#ports.config.options
    watched.scrubAtMs = performance.now() + scrubIntervalMs
    if (scrubPaused || watched.file.format === 'wal') return
    const bytesPerMs = watched.file.bytes / Math.min(scrubPassMs, 100 * scrubIntervalMs)
    const byteCount = Math.max(scrubStepBytes, Math.ceil(bytesPerMs * checkMs))
    watched.scrubAtMs = performance.now() + Math.min(scrubIntervalMs, byteCount / bytesPerMs)
    await watched.file.scrub(byteCount)
  }
}

const blockedProblem = ({ file: { blockedMs } }: Watched): FileProblem | null =>
  blockedMs < blockedMsMin
    ? null
    : { kind: 'read-outside', error: `for ${Math.round(blockedMs / 1000)} s` }

/** After a kill, edited code would repeat the commands that a sole voter's file lacks, with no peer to correct it. */
function noteVoters({
  replica,
  machine,
  file,
}: Pick<Watched, 'replica' | 'machine' | 'file'>): void {
  const runsCommands = machine.database?.isActive !== true && file.format !== 'wal'
  file.writesThrough = runsCommands && replica.status().voters.length === 1
}
