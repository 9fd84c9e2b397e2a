import { Nodes } from '../../campaign/nodes.js'
import type { Machine } from './runtime/machine.js'
import { currentWorld } from './runtime/world.js'

/** The nodes of a world, each on a machine of its own. */
export class WorldNodes extends Nodes {
  machine(name: string): Machine {
    return currentWorld()!.machine(name)
  }

  override dataDir(name: string): string {
    return `/machines/${this.machine(name).name}/data`
  }

  /** Like a service manager, this returns while the program is still loading. */
  override start(name: string): Promise<void> {
    this.launch(name)
    return Promise.resolve()
  }

  async restart(name: string): Promise<void> {
    await this.stop(name)
    this.launch(name)
  }
}
