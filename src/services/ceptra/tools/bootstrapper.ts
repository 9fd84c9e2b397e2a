import { Command } from 'commander'
import type { ServerOptions } from '../cli/server.js'
import { clientOf, ownServer, withServer } from '../cli/server.js'
import { applyPlan } from './apply-plan.js'
import { planPods, planPreStop, readSpec } from './pod-plan.js'
import { readJson, runTool } from './tool.js'

const program = new Command('bootstrapper').description(
  'choose the voters of the control plane, and hand over leadership before a pod stops',
)

withServer(program.command('plan'))
  .description('elect voters and learners, and assign partitions')
  .argument('<spec>', 'a JSON file: cp_quorum, partitions, pods')
  .option(
    '--apply',
    'apply the plan; without a majority this forces a recovery, which can lose events',
  )
  .action(async (file: string, options: ServerOptions & { apply?: true }) => {
    const spec = readSpec(readJson(file))
    const plan = planPods(spec)
    if (options.apply) {
      await applyPlan(spec, plan, {
        client: clientOf(options),
        connect: (server) => clientOf({ ...options, server }),
        say: (line) => console.error(`bootstrapper: ${line}`),
      })
    }
    console.log(JSON.stringify(plan, null, 2))
  })

const preStop = withServer(program.command('pre-stop'), ownServer())
  .description(
    'print the handover plan of a pod; without arguments, transfer all leadership from this node',
  )
  .argument('[spec]', 'a JSON file')
  .argument('[pod]', 'the pod that is stopping')
  .argument('[leader]', 'the current leader')
  .argument('[epoch]', 'the current epoch')

preStop.action(async (spec?: string, pod?: string, leader?: string, epoch?: string) => {
  if (spec === undefined) return handOver(preStop.opts())
  if (pod === undefined || leader === undefined || !/^\d+$/.test(epoch ?? '')) {
    throw new Error('pre-stop takes SPEC POD LEADER EPOCH, the epoch a whole number')
  }
  const plan = planPreStop(readSpec(readJson(spec)), { pod, leader, epoch: Number(epoch) })
  console.log(JSON.stringify(plan, null, 2))
})

await runTool(program)

async function handOver(options: ServerOptions): Promise<void> {
  const { leaders } = await clientOf(options).post<{ leaders: Record<string, string> }>(
    '/admin/transfer-leader',
  )
  const lines = Object.entries(leaders).map(
    ([partition, leader]) => `${leader} leads ${partition} now`,
  )
  console.log(lines.join('\n') || 'this node leads nothing that another one could')
}
