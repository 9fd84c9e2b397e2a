/** Where a shipper or logger puts the time and the host. None of them gives a record an id, so a field `id` is ordinary data. */
export interface Preset {
  readonly timeFields: readonly string[]
  /** The first that a record has names its sender. */
  readonly hostFields: readonly string[]
}

export const presets = {
  ecs: { timeFields: ['@timestamp'], hostFields: ['host.name', 'host.hostname', 'agent.name'] },
  // Its parsers of access logs put the client or the virtual host into `host`.
  'fluent-bit': { timeFields: ['date'], hostFields: ['kubernetes.host', 'hostname', '_HOSTNAME'] },
  pino: { timeFields: ['time'], hostFields: ['hostname'] },
  'syslog-ng': { timeFields: ['ISODATE', 'timestamp'], hostFields: ['HOST', 'host'] },
  vector: {
    timeFields: ['timestamp'],
    hostFields: ['kubernetes.pod_node_name', 'host', 'hostname'],
  },
} satisfies Record<string, Preset>

export type PresetName = keyof typeof presets

export const presetNames = Object.keys(presets)

/** Without a preset, a host in one of these fields of a shipper's record wins over the option `source`. */
export const relayedHostFields = [
  'host',
  'host.name',
  'hostname',
  'HOST',
  '_HOSTNAME',
  'kubernetes.host',
]

/** Where the host is looked for without a preset. */
export const usualHostFields = [...relayedHostFields, 'kubernetes.pod_node_name']
