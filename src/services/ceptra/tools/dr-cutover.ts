import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { Command, Option } from 'commander'
import type { ServerOptions } from '../cli/server.js'
import { clientOf, configuredServer, withServer } from '../cli/server.js'
import { compareCluster, cutOver, planOf } from './dr-cluster.js'
import { readPlan, validatePlan } from './dr-plan.js'
import { compareShipments, readShipments } from './shipments.js'
import { readJson, runTool } from './tool.js'

interface CutoverOptions extends Partial<ServerOptions> {
  readonly backup?: string
  readonly onRoute?: string
}

interface PlanOptions extends ServerOptions {
  readonly to: string
  readonly route: string[]
  readonly backup?: string
}

const backupOption = new Option(
  '--backup <place>',
  'location of the shipped logs, which are verified in full',
).env('CEPTRA_BACKUP_TO')

const program = new Command('dr_cutover').description(
  'validate and execute the plan of a cutover to another cluster',
)

withServer(program.command('validate'), configuredServer())
  .description('check a plan against the cluster and the shipped logs')
  .argument('<plan>', 'a JSON file')
  .addOption(backupOption)
  .action(async (file: string, options: CutoverOptions) => {
    const { server, backup } = options
    const plan = readPlan(readJson(file))
    validatePlan(plan)
    if (server !== undefined) compareCluster(plan, await clientOf({ ...options, server }).state())
    if (backup !== undefined) await compareShipments(plan, backup)
    const agreeing = [server, backup].filter((place) => place !== undefined)
    const seen =
      agreeing.length === 0
        ? 'the file alone was looked at'
        : `as is seen at ${agreeing.join(' and ')}`
    console.log(
      `${plan.primary_cluster} -> ${plan.dr_cluster} at epoch ${plan.target_epoch}: the plan is valid (${seen})`,
    )
  })

withServer(program.command('run'), configuredServer())
  .description(
    'fence the primary cluster, or promote the other one, and print the report for the incident',
  )
  .argument('<plan>', 'a JSON file')
  .option(
    '--on-route <command>',
    'a shell command that gets each ingress route as its last argument, for load balancers',
  )
  .action(async (file: string, options: CutoverOptions) => {
    const { server, onRoute } = options
    const plan = readPlan(readJson(file))
    const report = validatePlan(plan)
    const done =
      server === undefined
        ? 'no --server: the steps are documented, no cluster was changed'
        : await cutOver(plan, clientOf({ ...options, server }))
    console.error(`dr_cutover: ${done}`)
    if (onRoute !== undefined)
      for (const route of plan.ingress_routes) await callWith(onRoute, route)
    console.log(JSON.stringify(report, null, 2))
  })

withServer(program.command('plan'))
  .description(
    'print a plan for the current cluster; without --backup the shipments are marked unverified',
  )
  .requiredOption(
    '--to <name>',
    'the cluster that takes over; its own name for a recovery in place',
  )
  .requiredOption('--route <url...>', 'where senders are redirected after the cutover')
  .addOption(backupOption)
  .action(async (options: PlanOptions) => {
    const state = await clientOf(options).state()
    const shipments = await readShipments(state, options.backup ?? null)
    const plan = planOf(state, {
      dr_cluster: options.to,
      wal_shipments: shipments,
      ingress_routes: options.route,
    })
    console.log(JSON.stringify(plan, null, 2))
  })

await runTool(program)

/** The route comes from a file, so the shell gets it as an argument and not as text. Standard output is for the report. */
async function callWith(command: string, route: string): Promise<void> {
  const { stdout, stderr } = await promisify(execFile)('sh', ['-c', `${command} "$1"`, 'sh', route])
  process.stderr.write(stdout + stderr)
}
