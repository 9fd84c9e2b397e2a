import { resolve } from 'node:path'
import type { Command } from 'commander'

import type { CommandContext } from '../context.js'
import { readPositive } from '../flags.js'
import { readPlan, usualApplicationPort } from '../init/cluster-plan.js'
import type { InitFlags } from '../init/cluster-plan.js'
import { nextStepsOf } from '../init/next-steps.js'

/** `clustor init`: writes everything that the machines of a new cluster need. */
export function addInit(program: Command, { output }: CommandContext): void {
  program
    .command('init')
    .description("write each node's configuration, certificate and systemd unit")
    .argument('<cluster>', 'name of the cluster, and of a mounted database')
    .requiredOption('--hosts <list>', 'name or address of each machine; they become n1, n2, …')
    .requiredOption('--out <directory>', 'a new directory for the folders and the CA')
    .option('--main <script>', 'your program, which runs the node instead of clustor start')
    .option('--app-dir <directory>', "the program's working directory; by default /srv/CLUSTER")
    .option('--mount <file>', 'the SQLite file of a program that does not call Node.open')
    .option('--standby', 'with --mount: run the application on one node at a time')
    .option(
      '--other-drivers',
      'with --mount: the application uses sqlite3, a fork of it, or libsql',
    )
    .option(
      '--port <number>',
      `with --mount: the application's port, for the proxy; by default ${usualApplicationPort}`,
      readPositive,
    )
    .option('--user <name>', 'the account of the service; created if it is missing', 'clustor')
    .option('--backup-to <place>', 'a directory that all machines share, or s3://BUCKET/PREFIX')
    .option('--keys', 'encrypt the data, with a key file that all nodes share')
    .option('--days <count>', 'validity of the certificates in days', readPositive, 90)
    .option('--json', 'print JSON')
    .action(async (cluster: string, flags: InitFlags & { readonly json?: true }) => {
      const plan = readPlan(cluster, flags)
      const directory = resolve(flags.out)
      const steps = nextStepsOf(plan, directory)
      const { writeFolders } = await import('../init/write-folders.js')
      await writeFolders(plan, directory, steps)
      if (flags.json) output.json({ cluster, directory, nodes: plan.nodes, steps })
      else output.line(`${steps}\n\nThese steps are also in steps.txt.`)
      if (plan.nodes.length < 3)
        output.note('warning: a cluster of fewer than three nodes survives no loss of a machine')
    })
}
