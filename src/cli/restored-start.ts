/** Tells how to start the cluster that `clustor backup restore` has created. */
import { resolve } from 'node:path'

import { shellWord } from '../base/shell-word.js'
import type { CommandContext } from './context.js'
import { hostedMachine } from './sql/hosted-database.js'

interface RestoredNode {
  readonly dataDir: string
  readonly cluster: string
  /** The name of the cluster that was backed up. */
  readonly oldCluster: string
  readonly keysFile: string | undefined
}

export async function printStartSteps(
  node: RestoredNode,
  { output, environment }: CommandContext,
): Promise<void> {
  const { dataDir, cluster, oldCluster, keysFile } = node
  const keys = keysFile === undefined ? '' : ` --keys-file ${shellWord(keysFile)}`
  // The old configuration names members and certificates of the old cluster.
  const config = environment.CLUSTOR_CONFIG === undefined ? '' : ' --config /dev/null'
  output.line(
    `start it on this machine, or with addresses of your own: \`clustor start${config} --cluster ${cluster} --node-id n1 --data-dir ${shellWord(dataDir)}${keys} --listen 127.0.0.1:26021 --client-listen 127.0.0.1:26031\``,
  )
  if (await hasHostedDatabase(dataDir)) {
    output.line(
      'to start an application with clustor/register instead, remove members and join from its clustor.toml (or name only this node in CLUSTOR_MEMBERS), and set these at the top:',
    )
    for (const line of settingsOf(node)) output.line(`  ${line}`)
  }
  if (cluster !== oldCluster) {
    output.line(
      `certificates name their cluster, so those of ${oldCluster} do not fit. If it had any, reissue each node's and client's with the same CA: \`clustor security issue --ca CA_DIR --cluster ${cluster} --as node/n1 --out IDENTITY_DIR\``,
    )
  }
  output.note(
    'if your own program defines the commands or machines, start that instead, with the same cluster, node id and data directory',
  )
  if (cluster === oldCluster)
    output.note('give it another backupTo: this backup belongs to the old cluster of that name')
}

/** Only such a database can be mounted by a configuration file. */
async function hasHostedDatabase(dataDir: string): Promise<boolean> {
  const { readRestoredCluster } = await import('../node/members/restored-cluster.js')
  const partitions = readRestoredCluster(dataDir)?.partitions ?? []
  return partitions.some(({ machine }) => machine === hostedMachine)
}

/** Lines of TOML, whose basic strings are those of JSON. */
function settingsOf({ cluster, dataDir, keysFile }: RestoredNode): string[] {
  const settings = {
    cluster,
    dataDir: resolve(dataDir),
    ...(keysFile !== undefined && { keysFile: resolve(keysFile) }),
  }
  return Object.entries(settings).map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
}
