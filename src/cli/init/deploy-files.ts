/** The systemd unit and HAProxy's file, made from those in `deploy`. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

import { packageRoot } from '../package-root.js'
import { addressOf, backupDirectoryOf, machinePaths } from './cluster-plan.js'
import type { ClusterPlan, PlannedMount } from './cluster-plan.js'

/** A value of null removes the directive. */
type Directives = Readonly<Record<string, string | null>>

const variablesFile = '-/etc/default/clustor'

export function unitOf(plan: ClusterPlan): string {
  const { cluster, program, user } = plan
  const backup = backupDirectoryOf(plan)
  const common = { Description: `clustor node of ${cluster}`, User: user }
  const run = (flags: string, main: string): string =>
    `/usr/bin/env node ${flags}${unitWord(main).replaceAll('$', '$$$$')}`
  if (program?.mount) {
    // An existing application may write anywhere, so this unit has no sandbox.
    return fillUnit('standby/guestbook.service', {
      ...common,
      RequiresMountsFor: backup && unitWord(backup),
      WorkingDirectory: unitText(program.directory),
      ExecStart: run('--import clustor/register ', program.main),
      // The application's directory may have a clustor.toml of its own, for development.
      EnvironmentFile: `${variablesFile}\nEnvironment=CLUSTOR_CONFIG=${machinePaths.config}`,
      StateDirectory: 'clustor',
    })
  }
  return fillUnit('systemd/clustor.service', {
    ...common,
    Group: null,
    ...(backup !== null && {
      Wants: `network-online.target\nRequiresMountsFor=${unitWord(backup)}`,
      ProtectSystem: `strict\nReadWritePaths=${unitWord(`-${backup}`)}`,
    }),
    ...(program !== null && {
      WorkingDirectory: unitText(program.directory),
      ExecStart: run('', program.main),
      ExecReload: null,
      RestartPreventExitStatus: null,
    }),
  })
}

export function proxyConfigOf({ nodes }: ClusterPlan, { standby, port }: PlannedMount): string {
  const servers = nodes.map(({ name, host }) => `  server ${name} ${addressOf(host, port)}\n`)
  const text = readDeployFile('standby/haproxy.cfg')
    .replaceAll('guestbook', 'application')
    .replace(/(^ {2}server .*\n)+/m, () => servers.join(''))
  if (standby) return text
  return text
    .replace(/^#.*/, '# Spreads the requests over the nodes that are ready.')
    .replace('/activez', '/readyz')
    .replace('is active before', 'is ready before')
}

/** The comment above a replaced directive is about the old value, so it goes too. */
function fillUnit(file: string, directives: Directives): string {
  return Object.entries(directives).reduce((text, [name, value]) => {
    const directive = new RegExp(`(^#.*\\n)*^${name}=.*\\n`, 'm')
    if (!directive.test(text)) throw new Error(`deploy/${file} has no ${name}`)
    return text.replace(directive, () => (value === null ? '' : `${name}=${value}\n`))
  }, readDeployFile(file))
}

const readDeployFile = (file: string): string =>
  readFileSync(join(packageRoot(), 'deploy', file), 'utf8')

/** systemd expands specifiers such as `%n` everywhere. */
const unitText = (text: string): string => text.replaceAll('%', '%%')

/** One word of a list or of a command line. */
const unitWord = (text: string): string =>
  /^[\w./@+-]+$/.test(text) ? text : `"${unitText(text).replaceAll('"', '\\"')}"`
