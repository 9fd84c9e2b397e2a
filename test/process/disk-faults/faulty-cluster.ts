import type { ExecutionContext } from 'ava'

import { until } from '../../../src/testing.js'
import type { Environment } from '../../releases/build.js'
import { currentBuild, ProgramCluster } from '../lifecycle/cluster.js'
import type { NodePlace, Program } from '../lifecycle/program.js'
import { FaultyDisk } from './faulty-disk.js'

const victim = 'n1'

/** The node on the faulty disk. */
export interface Victim extends NodePlace {
  readonly dataDirectory: string
}

/** A cluster of one program, whose first node is on a faulty disk. */
export class FaultyCluster {
  readonly cluster: ProgramCluster
  readonly disk: FaultyDisk
  readonly victim: Victim
  readonly #program: Program
  readonly #variables: Environment

  /** Resolves when the cluster has acknowledged a write. @param variables for every node. */
  static async start(
    t: ExecutionContext,
    program: Program,
    size: 1 | 3,
    variables: Environment = {},
  ): Promise<FaultyCluster> {
    const cluster = await ProgramCluster.create(t, program, size)
    const faulty = new FaultyCluster(cluster, program, variables)
    for (const name of cluster.names.slice(1)) cluster.start(name, currentBuild, [], variables)
    await faulty.startVictim()
    await cluster.untilSettled()
    return faulty
  }

  private constructor(cluster: ProgramCluster, program: Program, variables: Environment) {
    this.cluster = cluster
    this.disk = new FaultyDisk(cluster.directory, victim)
    this.victim = { ...cluster.place(victim), dataDirectory: cluster.dataDir(victim) }
    this.#program = program
    this.#variables = variables
  }

  get isVictimRunning(): boolean {
    return this.cluster.isRunning(victim)
  }

  launchVictim(): void {
    this.cluster.start(victim, currentBuild, [], { ...this.#variables, ...this.disk.environment })
  }

  /** Resolves when the victim has acknowledged a write. */
  async startVictim(): Promise<void> {
    this.launchVictim()
    await this.write()
  }

  /** Ends the victim in the ordinary way. */
  async stopVictim(): Promise<void> {
    await this.cluster.kill(victim, 'SIGTERM')
  }

  /** Repeats one write through the victim until it is acknowledged. @throws if the victim's process ends first. */
  write(): Promise<void> {
    return this.cluster.write(victim)
  }

  async takeSnapshot(): Promise<void> {
    const words = `snapshot create --partition ${this.#program.partition}`
    const { code, stderr } = await this.cluster.clustor(victim, words)
    if (code !== 0) throw new Error(stderr)
  }

  async letVictimLead(): Promise<void> {
    const words = `transfer ${victim} --partition ${this.#program.partition}`
    await until(async () => {
      const { code, stderr } = await this.cluster.clustor(victim, words)
      if (code !== 0) throw new Error(stderr)
      return true
    })
  }
}
