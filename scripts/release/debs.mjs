/**
 * The Debian packages, by the name of their service, which is also that of its user and of /etc/NAME and /var/lib/NAME.
 * `config` says which file belongs to the administrator, and where it comes from; `parts` what is shipped besides the packages that it needs.
 * `completed` has the commands with shell completion, each with the word that prints its script.
 */
export const debs = {
  clustor: {
    name: 'clustor',
    source: '.',
    unit: 'deploy/systemd/clustor.service',
    config: ['deploy/systemd/clustor.toml', '/etc/clustor/clustor.toml'],
    parts: ['dist/bench', 'docs'],
    completed: { clustor: 'completion' },
  },
  craton: {
    name: 'craton-server',
    source: 'src/services/craton',
    unit: 'src/services/craton/deploy/craton.service',
    config: ['src/services/craton/deploy/config.toml', '/etc/craton/config.toml'],
    parts: ['dist', 'bin', 'docs'],
    completed: {
      'craton-admin': 'completion',
      'craton-backup': 'completion',
      'craton-server': '--completion',
      'craton-restore': '--completion',
    },
  },
  ceptra: {
    name: 'ceptra',
    source: 'src/services/ceptra',
    unit: 'src/services/ceptra/deploy/ceptra.service',
    config: ['src/services/ceptra/deploy/ceptra.env', '/etc/ceptra/ceptra.env'],
    parts: ['dist', 'bin', 'tools', 'docs', 'examples', 'manifests', 'telemetry'],
    completed: { ceptra: 'completion', dr_cutover: 'completion', bootstrapper: 'completion' },
  },
  caxton: {
    name: 'caxton',
    source: 'src/services/caxton',
    unit: 'src/services/caxton/deploy/caxton.service',
    config: ['src/services/caxton/deploy/config.yaml', '/etc/caxton/config.yaml'],
    parts: ['dist', 'bin', 'docs', 'examples'],
    completed: { caxton: 'completion' },
  },
}
