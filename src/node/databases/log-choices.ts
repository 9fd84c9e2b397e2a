/** Decides whether the log of a database carries pages or statements, and has its leader switch it (docs/explanation/databases.md). */
import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Comparison } from '../../control-plane/comparison.js'
import type { Database, NodePorts } from '../../database/runtime/database.js'
import type { LogRequest } from '../../database/tasks/task-entry.js'
import { encodeTask } from '../../database/tasks/task-entry.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import { memberIds } from '../../raft/membership.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import type { PeerStatus } from '../../transport/peer/transport.js'
import { readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import type { Authority } from '../control/authority.js'
import type { PeerNetwork } from '../members/peer-network.js'
import { WatchedReplicas } from '../common/watched-replicas.js'

/** What the choice needs from its node. */
export interface LogChoicePorts extends Pick<PeerNetwork, 'callReplica'> {
  readonly config: NodeConfig
  readonly tasks: TaskGroup
  readonly authority: Pick<Authority, 'mayUse'>
  readonly peers: () => readonly PeerStatus[]
  readonly compare: (partition: string) => Promise<Comparison>
}

interface Watched {
  readonly replica: Replica
  readonly machine: TypedMachine
  readonly database: Database
  /** The circumstances under which nothing was left to do. They change before a member's needs can. */
  settledAt: string
  notBeforeMs: number
  /** What a switch to pages waits for, and since when. */
  obstacle: { readonly text: string; readonly sinceMs: number } | null
  /** The members that needed a plain file when they were last asked. */
  plainNodes: readonly string[]
  /** The members that have said, in this term and on their present connection, that they can apply pages. */
  pageTakers: ReadonlySet<string>
  first: { readonly term: number; readonly log: LogRequest['log'] } | null
}

/** What a member says about its replica. Both are absent if it cannot tell yet. */
interface Needs extends ControlMap {
  readonly needsStatements?: boolean
  readonly hasRoom?: boolean
}

interface Member extends Needs {
  readonly node: string
  readonly isAway: boolean
}

const lookMs = 500
const retryMs = 2_000
const failedRetryMs = 30_000
const callTimeoutMs = 1_000
const switchTimeoutMs = 60 * 60_000
/** Of thousands of databases, some at a time. */
const surveysMax = 25
const reportedWaitMs = 10_000
/** The database passes through the log, a temporary file and the journal of a checkpoint. */
const switchRoomFactor = 3

export class LogChoices {
  readonly #ports: LogChoicePorts
  readonly #watched: WatchedReplicas<Watched>
  /** At the last look. */
  #connections = ''
  #surveyCount = 0
  /** Switches run one after the other. */
  #lastSwitch: Promise<unknown> = Promise.resolve()

  constructor(ports: LogChoicePorts) {
    this.#ports = ports
    this.#watched = new WatchedReplicas(() =>
      ports.tasks.every('choose the logs of its databases', lookMs, () => this.#look()),
    )
  }

  /** @returns how that database learns with which log it begins. */
  add(replica: Replica, machine: TypedMachine, database: Database): NodePorts['firstLog'] {
    const state = { settledAt: '', notBeforeMs: 0, obstacle: null, plainNodes: [], first: null }
    const watched: Watched = { replica, machine, database, ...state, pageTakers: new Set() }
    this.#watched.add(watched)
    return () => {
      const term = replica.leadingTerm
      if (!this.#isAllowed) return 'statements'
      if (watched.first?.term === term) return watched.first.log
      // A silent member that needs statements has the log switched back when it answers.
      return async () => {
        const members = await this.#survey(watched)
        const isPlain = members.some(({ needsStatements }) => needsStatements === true)
        watched.first = { term, log: isPlain ? 'statements' : 'pages' }
      }
    }
  }

  peerHandlers(): PeerHandlers {
    return {
      'log-needs': (request) => Promise.resolve(this.#ownNeeds(readText(request, 'partition'))),
    }
  }

  problems(): MachineProblemFacts[] {
    return this.#watched
      .running()
      .flatMap(({ replica, machine, obstacle, plainNodes }): MachineProblemFacts | [] => {
        if (!replica.activity.leads) return []
        if (plainNodes.length > 0 && machine.metadata.database.logsPages !== true) {
          const error = `a plain file is needed on ${plainNodes.join(', ')}`
          return { partition: replica.name, kind: 'plain-replica', error }
        }
        if (obstacle === null) return []
        if (performance.now() - obstacle.sinceMs < reportedWaitMs) return []
        return { partition: replica.name, kind: 'unswitched', error: obstacle.text } as const
      })
  }

  get #isAllowed(): boolean {
    return this.#ports.authority.mayUse('page-log')
  }

  #ownNeeds(partition: string): Needs {
    if (this.#ports.config.options.databaseFormat === 'wal') return { needsStatements: true }
    const { state } = this.#watched.get(partition)?.machine ?? {}
    const file = state?.isOnDisk === true ? state.file : null
    if (!this.#isAllowed || file === null) return {}
    const hasRoom = file.freeBytes >= switchRoomFactor * file.bytes
    return { needsStatements: file.needsStatements, hasRoom }
  }

  #look(): void {
    if (!this.#isAllowed) return
    const connections = this.#ports
      .peers()
      .map(({ replica, connects, state }) =>
        state === 'connected' ? `${replica}:${connects}` : '',
      )
      .join()
    if (connections !== this.#connections) this.#watched.markAll()
    this.#connections = connections
    for (const watched of this.#watched.takeChanged()) {
      const { replica, database, machine } = watched
      if (replica.leadingTerm === 0 || !database.isActive) continue
      const { logsPages = false } = machine.metadata.database
      const at = `${replica.leadingTerm} ${logsPages} ${replica.membershipChangeCount} ${connections}`
      if (watched.settledAt === at) continue
      this.#watched.mark(watched)
      if (performance.now() >= watched.notBeforeMs && this.#surveyCount < surveysMax)
        this.#settle(watched, at).catch(() => undefined)
    }
  }

  async #settle(watched: Watched, at: string): Promise<void> {
    watched.notBeforeMs = Infinity
    this.#surveyCount += 1
    let delayMs = retryMs
    try {
      if (await this.#choose(watched)) [watched.settledAt, delayMs] = [at, 0]
    } catch (error) {
      const isPassing = error instanceof ClustorError && error.code === 'ERR_NOT_LEADER'
      if (!isPassing) delayMs = failedRetryMs
      if (!isPassing) noteObstacle(watched, `the last attempt has failed: ${messageOf(error)}`)
    }
    this.#surveyCount -= 1
    watched.notBeforeMs = performance.now() + delayMs
  }

  /** @returns whether the log is right for as long as the circumstances last. */
  async #choose(watched: Watched): Promise<boolean> {
    const { machine } = watched
    const members = await this.#survey(watched)
    const silent = members.find(({ needsStatements }) => needsStatements === undefined)
    const { logsPages = false } = machine.metadata.database
    const plainMembers = members.filter(({ needsStatements }) => needsStatements === true)
    const isPlain = plainMembers.length > 0
    watched.plainNodes = plainMembers.map(({ node }) => node)
    if (isPlain || logsPages) watched.obstacle = null
    if (isPlain && logsPages) await propose(watched, 'statements')
    if (isPlain) return !logsPages
    // A member that is away is asked when it connects.
    if (logsPages)
      return members.every(({ needsStatements, isAway }) => isAway || needsStatements !== undefined)
    const cramped = members.find(({ hasRoom }) => hasRoom === false)
    const obstacle =
      (silent && `${silent.node} does not answer, or has no running replica`) ??
      (cramped && `${cramped.node} needs free disk space of three times the database`) ??
      (machine.state.file?.format === 'wal' ? 'its file has not been converted yet' : null)
    if (obstacle !== null) noteObstacle(watched, obstacle)
    else {
      const switched = this.#lastSwitch.then(() => this.#switch(watched))
      this.#lastSwitch = switched.catch(() => undefined)
      await switched
    }
    return false
  }

  /** The leader's state becomes that of all, so it must not differ from theirs. */
  async #switch(watched: Watched): Promise<void> {
    const { replica, machine } = watched
    const term = replica.leadingTerm
    if (term === 0) return
    const { replicas } = await this.#ports.compare(replica.name)
    const odd = replicas.find(({ digest }) => digest === null || digest !== replicas[0]?.digest)
    if (odd === undefined && replica.leadingTerm === term) await propose(watched, 'pages')
    if (machine.metadata.database.logsPages) watched.obstacle = null
    else if (odd === undefined) noteObstacle(watched, 'its leader has a dispute, or older rules')
    else
      throw new Error(`the replica on ${odd.node} differs from another, or could not be compared`)
  }

  #survey(watched: Watched): Promise<Member[]> {
    const { configuration, peers, partition, term, replica: self } = watched.replica.status()
    const connections = this.#ports.peers().filter(({ state }) => state === 'connected')
    const known = watched.machine.metadata.database.logsPages === true ? watched.pageTakers : null
    const pageTakers = (watched.pageTakers = new Set<string>())
    const ask = async (id: ReplicaId): Promise<Member> => {
      const node = peers.find((peer) => peer.replica === id)?.node ?? `replica ${id}`
      if (id === self)
        return { ...this.#ownNeeds(partition), node: this.#ports.config.nodeId, isAway: false }
      const connection = connections.find(({ replica }) => replica === id)
      if (connection === undefined) return { node, isAway: true }
      const key = `${term} ${id}:${connection.connects}`
      const needs: Needs =
        known?.has(key) === true
          ? { needsStatements: false }
          : await this.#ports
              .callReplica(id, { call: 'log-needs', partition }, callTimeoutMs)
              .catch(() => ({}))
      if (needs.needsStatements === false) pageTakers.add(key)
      return { ...needs, node, isAway: false }
    }
    return Promise.all(memberIds(configuration).map(ask))
  }
}

function propose({ replica, machine }: Watched, log: LogRequest['log']): Promise<unknown> {
  const entry = encodeTask({ op: 'choose-log', log })
  return machine.privileged('task', () => replica.propose(entry, { timeoutMs: switchTimeoutMs }))
}

function noteObstacle(watched: Watched, text: string): void {
  watched.obstacle = { text, sinceMs: watched.obstacle?.sinceMs ?? performance.now() }
}
