/** The configuration files in a node's folder. */
import { stringify } from 'smol-toml'

import { machinePaths } from './cluster-plan.js'
import type { ClusterPlan, PlannedNode } from './cluster-plan.js'

/** By file name. */
export function configurationFiles(plan: ClusterPlan, node: PlannedNode): Record<string, string> {
  const { program } = plan
  const settings = settingsOf(plan, node)
  const members = Object.fromEntries(
    plan.nodes.map(({ name, listen, clientListen }) => [name, { listen, clientListen }]),
  )
  const adminListen = `${node.probes}/probes`
  if (program === null) return { 'clustor.toml': toml({ ...settings, adminListen, members }) }
  if (program.mount === null) {
    const options = { ...settings, admin: { listen: adminListen }, members }
    const purpose = '# This only tells the command clustor where the node is: see options.json.\n'
    return {
      'clustor.toml': purpose + toml({ dataDir: settings.dataDir }),
      'options.json': `${JSON.stringify(options, null, 2)}\n`,
    }
  }
  const { partition, path, standby, otherDrivers } = program.mount
  // Without standbys every node starts the application, and most migrators assume that they run alone.
  const mount = {
    path,
    refuseNewCluster: true,
    ...(otherDrivers && { otherDrivers }),
    ...(!standby && { startLockMs: '2min' }),
  }
  const application = {
    standby,
    ...(standby && { migratorTakesOver: true }),
    main: program.main,
    mounts: { [partition]: mount },
  }
  return { 'clustor.toml': toml({ ...settings, adminListen, ...application, members }) }
}

const settingsOf = ({ cluster, hasKeys, backupTo }: ClusterPlan, { name }: PlannedNode) => ({
  cluster,
  nodeId: name,
  dataDir: machinePaths.dataDir,
  identity: machinePaths.identity,
  ...(hasKeys && { keysFile: machinePaths.keys }),
  ...(backupTo !== null && { backupTo }),
})

const toml = (settings: object): string => `${stringify(settings).trimEnd()}\n`
