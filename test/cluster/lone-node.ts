/** One embedded node on a simulated disk. Import `virtual-test.js` first. */
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Node } from '../../src/index.js'
import type { ClustorError, NodeOptions } from '../../src/index.js'
import type { Disk } from '../sim/world/runtime/disk.js'
import { currentWorld } from '../sim/world/runtime/world.js'

export const loneDataDir = '/machines/lone/data'

interface LoneNode {
  readonly node: Node
  readonly disk: Disk
  readonly problems: ClustorError[]
  /** Fails the syncs of one write, whose outcome is then unknown. */
  readonly failOnce: (write: () => Promise<unknown>) => Promise<void>
}

export async function openLone(
  t: ExecutionContext,
  options: Partial<NodeOptions> = {},
): Promise<LoneNode> {
  const { disk } = currentWorld()!.machine('lone')
  const problems: ClustorError[] = []
  const node = await Node.open({
    cluster: 'test',
    nodeId: 'n1',
    dataDir: loneDataDir,
    listen: '127.0.0.1:0',
    clientListen: 'none',
    startSmall: true,
    onProblem: (error) => problems.push(error),
    ...options,
  })
  t.teardown(() => node.close())
  const failOnce = async (write: () => Promise<unknown>): Promise<void> => {
    disk.failing = 'syncs'
    const written = Promise.allSettled([write()])
    await pause(50)
    disk.failing = 'nothing'
    await written
  }
  return { node, disk, problems, failOnce }
}
