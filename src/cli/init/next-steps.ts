/** What to do with the folders of `clustor init`. */
import { posix } from 'node:path'

import { shellWord } from '../../base/shell-word.js'
import { backupDirectoryOf, machinePaths, nodePorts } from './cluster-plan.js'
import type { ClusterPlan } from './cluster-plan.js'

/** A sentence, followed by its commands. */
type Step = readonly [string, ...string[]]

/** @param out the directory that holds the folders. */
export function nextStepsOf(plan: ClusterPlan, out: string): string {
  const folders = plan.nodes.map(({ name, host }) => `${name} for ${host}`).join(', ')
  const steps = [...installSteps(plan), ...programSteps(plan), ...startSteps(plan)]
  const format = ([sentence, ...commands]: Step, label = ''): string =>
    [label + sentence, ...commands.map((command) => `     ${command}`)].join('\n')
  return [
    `${out} has a folder for each node of ${plan.cluster}: ${folders}.`,
    'Keep ca/ off the nodes and out of version control: its key can issue any identity.',
    ...(plan.hasKeys ? ['Keep a copy of keys.json: no backup can be read without it.'] : []),
    '',
    ...steps.map((step, at) => format(step, `${at + 1}. `)),
    '',
    format(renewalStep(plan, out)),
  ].join('\n')
}

function installSteps(plan: ClusterPlan): Step[] {
  const { program, user } = plan
  const software =
    program === null
      ? 'Install clustor on each machine, as /usr/bin/clustor.'
      : `Put the application into ${program.directory} on each machine, with clustor among its packages.`
  const steps: Step[] = [
    [
      `${software} Open the ports ${nodePorts.peers} and ${nodePorts.clients} between the machines, and ${nodePorts.probes} for probes.`,
    ],
    ['Copy each folder to its machine, and install it, as for n1:', 'sudo sh n1/install.sh'],
  ]
  const backup = backupDirectoryOf(plan)
  if (backup !== null) {
    steps.push([
      `Mount the same storage at ${backup} on each machine. The user ${user} needs the same numeric id on all of them, and must own it:`,
      `sudo chown ${user} ${shellWord(backup)}`,
    ])
  }
  return steps
}

function programSteps({ program, user, nodes: [first] }: ClusterPlan): Step[] {
  if (program === null) return []
  if (program.mount === null) {
    return [
      [
        `Open the node in ${program.main} with the installed options:`,
        `const options = JSON.parse(readFileSync('${machinePaths.options}', 'utf8'))`,
        'const node = await Node.open({ ...options, machines, logger: console })',
      ],
    ]
  }
  const { partition, path } = program.mount
  const alone = shellWord(`${first.name}=${first.listen}/${first.clientListen}`)
  const file = shellWord(path)
  const aside = shellWord(posix.join(posix.dirname(path), 'imported'))
  return [
    [
      `On each machine, let ${user} write to the directory of the database. Put uploads and secrets on shared storage: only the database fails over.`,
      `sudo chown ${user} ${shellWord(posix.dirname(path))}`,
    ],
    [
      `If you have data, stop the old application, and import its file on ${first.name}, which founds the cluster alone for that. No machine may keep a database at that path:`,
      `sudo chown ${user} ${file}*`,
      `sudo -u ${user} env CLUSTOR_CONFIG=${machinePaths.config} CLUSTOR_MEMBERS=${alone} clustor sql import ${partition} ${file}`,
      `sudo mkdir ${aside} && sudo mv ${file}* ${aside}`,
    ],
  ]
}

function startSteps({ program, hasKeys }: ClusterPlan): Step[] {
  const steps: Step[] = [
    ['Start every node:', 'sudo systemctl enable --now clustor'],
    [
      'Check the cluster, on any machine:',
      'sudo clustor wait --ready --timeout 2min',
      ...(hasKeys ? ['sudo clustor keys activate'] : []),
      'sudo clustor why',
    ],
  ]
  if (program?.mount) steps.push(['Run HAProxy with haproxy.cfg. It listens on port 80.'])
  return steps
}

function renewalStep({ nodes, certificateDays }: ClusterPlan, out: string): Step {
  const names = nodes.map(({ name }) => name).join(' ')
  return [
    `The certificates expire in ${certificateDays} days, and clustor why warns a week before. To renew them, run this here, and copy and install the folders again. No node needs a restart:`,
    `cd ${shellWord(out)}`,
    `for n in ${names}; do clustor security issue --ca ca --as node/$n --days ${certificateDays} --out $n/identity; done`,
  ]
}
