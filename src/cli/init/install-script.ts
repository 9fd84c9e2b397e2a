/** The script in a node's folder that puts its files in place. */
import { posix } from 'node:path'

import { shellWord } from '../../base/shell-word.js'
import { machinePaths } from './cluster-plan.js'
import type { ClusterPlan, PlannedNode } from './cluster-plan.js'

/** @param configurationFiles the names of the files that belong into /etc/clustor. */
export function installScriptOf(
  { cluster, program, user, hasKeys }: ClusterPlan,
  { name, host }: PlannedNode,
  configurationFiles: readonly string[],
): string {
  const { configDir, dataDir, identity, keys, unit } = machinePaths
  const command = program && posix.join(program.directory, 'node_modules/.bin/clustor')
  const lines = [
    '#!/bin/sh',
    `# Installs the node ${name} of ${cluster} on ${host}, and starts nothing. Run it as root, and again after a change of this folder.`,
    'set -eu',
    'cd "$(dirname "$0")"',
    `user=${user}`,
    `id "$user" >/dev/null 2>&1 || useradd --system --user-group --shell /usr/sbin/nologin --home-dir ${dataDir} "$user"`,
    'group=$(id -gn "$user")',
    `[ -d ${dataDir} ] || install -d -m 750 ${dataDir}`,
    `[ "$(stat -L -c %U ${dataDir})" = "$user" ] || chown -R "$user:$group" ${dataDir}/`,
    `install -d -m 755 ${configDir}`,
    `install -d -g "$group" -m 750 ${identity}`,
    '# An installed file that differs is kept as NAME.~1~.',
    'put() { install --compare --backup=numbered "$@"; }',
    `put -g "$group" -m 640 identity/key.pem identity/ca.pem identity/cert.pem ${identity}`,
    `put -m 644 ${configurationFiles.join(' ')} ${configDir}`,
    `put -m 644 clustor.service ${unit}`,
    ...(hasKeys
      ? [
          '# The installed keys may have been rotated, and data cannot be read without them.',
          `[ -e ${keys} ] || install -m 600 keys.json ${keys}`,
          `chown "$user" ${keys}`,
          `cmp -s keys.json ${keys} || echo "kept ${keys}, which differs from this folder's" >&2`,
        ]
      : []),
    ...(command === null
      ? []
      : [
          `[ -e /usr/bin/clustor ] || [ -e /usr/local/bin/clustor ] || ln -sf ${shellWord(command)} /usr/local/bin/clustor`,
        ]),
    'systemctl daemon-reload',
  ]
  return `${lines.join('\n')}\n`
}
