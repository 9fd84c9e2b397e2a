import type { ChildProcess } from 'node:child_process'
import { EventEmitter } from 'node:events'
import { PassThrough } from 'node:stream'

import type { Command } from '../campaign/host.js'
import { worldHost } from '../sim/world/host.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { StartedNodes } from './started-nodes.js'

type Environment = Readonly<Record<string, string>>

/** `StartedNodes` in virtual time, each on a machine of its own. Use it with `test` of `virtual-test.ts`. */
export class VirtualNodes extends StartedNodes {
  override dataDir(name: string): string {
    return `/machines/${currentWorld()!.machine(name).name}/data`
  }

  override spawn(words: readonly string[], environment: Environment = {}): ChildProcess {
    return new VirtualChild(words, environment) as unknown as ChildProcess
  }
}

/** A simulated command, with the members of a `ChildProcess` that `TestProcess` uses. */
class VirtualChild extends EventEmitter {
  readonly pid = 0
  readonly spawnargs: readonly string[]
  readonly stdout = new PassThrough()
  readonly stderr = new PassThrough()
  exitCode: number | null = null
  signalCode: string | null = null
  readonly #command: Command

  constructor(words: readonly string[], env: Environment) {
    super()
    this.spawnargs = words
    const world = currentWorld()!
    const host = worldHost(world, {
      startFlags: [],
      drawStartMs: () => world.between(200, 600),
      onCrash: (_machine, error) => world.main.fail(error),
    })
    this.#command = host.run(words, {
      env,
      // Code that waits for the output must continue in the test's process.
      onOutput: (text, stream) =>
        world.scheduler.after(0, world.main, () => this[stream].write(text)),
    })
    this.#reportExit().catch((error: unknown) => world.main.fail(error))
  }

  kill(signal: Parameters<Command['signal']>[0]): void {
    this.#command.signal(signal)
  }

  async #reportExit(): Promise<void> {
    this.exitCode = (await this.#command.finish()).code
    if (this.exitCode === null) this.signalCode = 'SIGKILL'
    setImmediate(() => {
      this.stdout.end()
      this.stderr.end()
      this.emit('exit')
      this.emit('close')
    })
  }
}
