import type * as Engine from '../../../src/index.js'
import { freeAddresses } from '../../../src/testing/loopback.js'
import type { Site } from '../scenario.js'

export const loadEngine = (site: Site): Promise<typeof Engine> =>
  site.build.import('dist/src/index.js')

/** Opens a single node of the site's build in this process. It has no peers, so its addresses may change. */
export async function openNode(
  site: Site,
  options: Partial<Engine.NodeOptions>,
): Promise<Engine.Node> {
  const { Node } = await loadEngine(site)
  const [listen = '', clientListen = ''] = await freeAddresses(2)
  return Node.open({
    cluster: 'bank',
    nodeId: 'n1',
    dataDir: site.path('data'),
    listen,
    clientListen,
    segmentBytes: 262_144,
    logKeepBytes: 0,
    ...options,
  })
}
