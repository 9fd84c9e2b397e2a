/** Finds the surprises of a node's mounts: data that is elsewhere, local or unused. Each is logged once, and is a note of `clustor why`. */
import { basename, resolve } from 'node:path'

import { shellWord } from '../../base/shell-word.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Logger } from '../../telemetry/logger.js'
import { mountReasons } from '../../telemetry/mount-reasons.js'
import { SettingExchange } from '../../telemetry/setting-exchange.js'
import type { SettingPorts } from '../../telemetry/setting-exchange.js'
import type { TaskGroup } from '../common/task-group.js'
import { directoriesOf } from '../common/volumes.js'
import type { Authority } from '../control/authority.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { LocalDatabases } from './local-databases.js'
import { readablePaths } from '../../os/pinned-paths.js'
import type { MountNote, MountOwner, MountSite } from './mount-site.js'

export interface MountWatchPorts extends Pick<SettingPorts, 'channel'> {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  readonly authority: Pick<Authority, 'mayUse'>
  readonly tasks: TaskGroup
  readonly logger: Logger | undefined
}

const lookMs = 1_000
/** The setting that lists a node's databases. The others are named after files, and a file's name has no slash. */
const databasesSetting = '/'
const standbySetting = '/standby'

export class MountWatch {
  /** While a mount is being opened, the list of them is incomplete. */
  openingCount = 0
  readonly #ports: MountWatchPorts
  readonly #sites = new Set<MountSite>()
  readonly #local = new LocalDatabases()
  readonly #exchange: SettingExchange
  readonly #logged = new Set<string>()
  #isLooking = false

  constructor(ports: MountWatchPorts) {
    const { config, members } = ports
    this.#ports = ports
    this.#exchange = new SettingExchange(
      {
        node: config.nodeId,
        settings: {},
        peers: () => members.peers.map(({ node }) => node),
        peersRequiringTls: () => [],
        channel: ports.channel,
      },
      '_mounts',
    )
  }

  /** @throws as MountSite.open. */
  async add(site: MountSite): Promise<void> {
    await site.open(this.#owner)
    this.#sites.add(site)
    this.#logNew()
    if (!this.#isLooking) this.#ports.tasks.every('check its mounts', lookMs, () => this.#look())
    this.#isLooking = true
  }

  remove(site: MountSite): void {
    this.#sites.delete(site)
  }

  noteLocalWrite(path: string): void {
    const declared = [...this.#sites].flatMap(({ settings }) => settings.localDatabases)
    this.#local.add(path, [...declared, ...directoriesOf(this.#ports.config)])
    this.#logNew()
  }

  /** It is no note of `why`, because the application may use that driver for something else. */
  logUnservedDriver(name: string): void {
    const sentence = `The application on ${this.#ports.config.nodeId} has loaded ${name}, which can use a mount only with otherDrivers = true`
    this.#log(
      { reason: 'mount-driver-unserved', subject: name },
      sentence,
      'If it opens a mounted path, add that option to the mount. Without it, that driver fails there, or with missingWhenEmpty writes to a local file that is not replicated.',
    )
  }

  notes(): MountNote[] {
    const passing = [...this.#sites].flatMap(({ passingNotes }) => [...passingNotes])
    return [...this.#lastingNotes(), ...passing.flatMap((find) => find() ?? [])]
  }

  #lastingNotes(): MountNote[] {
    if (this.#sites.size === 0) return []
    const { nodeId } = this.#ports.config
    return [
      ...[...this.#sites].flatMap((site) => site.notes(nodeId)),
      ...this.#local.notes(nodeId),
      ...this.#differences(),
      ...this.#ignoredJoin(),
    ]
  }

  /** As the record stores it and a person types it. */
  get #dataDir(): string {
    return readablePaths(resolve(this.#ports.config.dataDir))
  }

  get #owner(): MountOwner {
    const { config, members } = this.#ports
    const { cluster, nodeId: node } = config
    const dataDir = this.#dataDir
    const isRestored = members.start === 'restored'
    return { cluster, clusterId: members.clusterId, node, dataDir, isRestored }
  }

  async #look(): Promise<void> {
    if (this.openingCount === 0 && this.#ports.authority.mayUse('mount-reports')) this.#announce()
    await Promise.all([...this.#sites].map((site) => site.inspect()))
    this.#logNew()
  }

  #announce(): void {
    const databasesOf = (sites: readonly MountSite[]): string =>
      [...new Set(sites.map(({ partition }) => partition))].sort().join(', ')
    const sites = [...this.#sites]
    const settings = sites.map(({ path }): [string, string] => {
      const name = basename(path)
      return [name, databasesOf(sites.filter((each) => basename(each.path) === name))]
    })
    if (sites.length > 0) settings.unshift([databasesSetting, databasesOf(sites)])
    if (sites.length > 0)
      settings.push([standbySetting, String(sites.some(({ hasStandby }) => hasStandby))])
    this.#exchange.update(Object.fromEntries(settings))
    this.#exchange.announce(performance.now())
  }

  /** Only the first, because different databases usually imply a difference for some file too. */
  #differences(): MountNote[] {
    const differences = this.#exchange.differences()
    const first = differences.find(({ option }) => option === databasesSetting) ?? differences[0]
    if (first === undefined) return []
    const place = first.option === databasesSetting ? '' : ` at ${first.option}`
    const groups = first.values.map(({ value, nodes }) => `${value} on ${nodes.join(', ')}`)
    const sentence =
      first.option === standbySetting
        ? `Several applications can write, because the nodes differ in standby: ${groups.join('; ')}`
        : `The nodes mount different databases${place}: ${groups.join('; ')}`
    return [{ code: 'mounts-differ', subject: this.#ports.config.cluster, sentence }]
  }

  #ignoredJoin(): MountNote[] {
    const { config, members } = this.#ports
    const others = (config.join ?? []).filter((address) => address !== members.own.listen)
    const isAlone = members.isFounder && members.peers.length === 0
    if (!isAlone || others.length === 0) return []
    const sentence = `${config.nodeId} ignores join = ${others.join(', ')}, because ${this.#dataDir} holds a cluster of its own`
    const subject = [...this.#sites][0]?.partition ?? config.nodeId
    return [{ code: 'join-ignored', subject, sentence }]
  }

  #logNew(): void {
    for (const { code, subject, sentence, help } of this.#lastingNotes()) {
      const remedy = mountReasons[code].help.replace('DATA_DIR', () => shellWord(this.#dataDir))
      this.#log({ reason: code, subject }, sentence, help ?? remedy)
    }
  }

  /** Once for each sentence. */
  #log(fields: Record<'reason' | 'subject', string>, sentence: string, remedy: string): void {
    if (this.#logged.has(sentence)) return
    this.#logged.add(sentence)
    const { logger } = this.#ports
    const message = `${sentence}. ${remedy}`
    if (logger === undefined) process.emitWarning(message, { code: 'CLUSTOR_MOUNT' })
    else logger.warn(fields, message)
  }
}
