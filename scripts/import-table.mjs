// Which room may import which: the one table behind the dependency-cruiser rules, the ESLint rules of the pure rooms, and the
// house tests. An arrow that is not here does not exist; add it here first, with the reason in the commit.

/**
 * @typedef {object} Room
 * @property {boolean} pure no node: modules, clocks, timers, promises, randomness, process or console
 * @property {string[]} imports rooms it may import
 * @property {string[]} [importsTypes] rooms it may import with `import type` only
 * @property {string[]} [importsFiles] single files of other rooms it may import
 * @property {string[]} [packages] npm packages it may import
 */

/** Rooms of src/. @type {Record<string, Room>} */
export const rooms = {
  base: { pure: true, imports: [] },
  config: { pure: true, imports: ['base'], packages: ['smol-toml'] },
  raft: { pure: true, imports: ['base'] },
  flow: { pure: true, imports: ['base'] },
  // The check of users' options objects. It is not in base, because it warns through the process.
  options: { pure: false, imports: ['base'] },
  os: { pure: false, imports: ['base'] },
  native: { pure: false, imports: ['base'], packages: ['node-gyp-build'] },
  wal: {
    pure: false,
    imports: ['base', 'options', 'config', 'os', 'native'],
    importsTypes: ['raft'],
    importsFiles: ['src/raft/entry-range.ts'],
  },
  snapshot: {
    pure: false,
    imports: ['base', 'options', 'config', 'os', 'wal'],
    // The calls to a backup directory run on the addon's threads.
    importsFiles: ['src/native/addon.ts'],
    packages: ['canonicalize', '@aws-sdk/client-s3'],
  },
  security: {
    pure: false,
    imports: ['base', 'options', 'config', 'os'],
    importsTypes: ['telemetry'],
    importsFiles: ['src/telemetry/optional-package.ts'],
    packages: ['@peculiar/x509', 'reflect-metadata'],
  },
  transport: {
    pure: false,
    imports: ['base', 'options', 'config', 'os', 'security'],
    importsTypes: ['raft'],
    // A snapshot message holds a configuration, whose bytes are those of the codec of the room that it belongs to.
    importsFiles: ['src/raft/entry-range.ts', 'src/raft/membership-codec.ts'],
    packages: ['msgpackr'],
  },
  apply: {
    pure: false,
    imports: ['base', 'config'],
    importsTypes: ['raft'],
    // The entry kinds and the layout of a frame are tables of numbers, not behaviour.
    importsFiles: ['src/raft/entry-range.ts', 'src/wal/frames.ts', 'src/os/lent-bytes.ts'],
    packages: ['msgpackr'],
  },
  telemetry: {
    pure: false,
    imports: ['base', 'config', 'flow', 'os'],
    importsTypes: ['apply'],
    importsFiles: ['src/native/package-files.ts'],
    packages: ['prom-client', 'pino'],
  },
  // It sees the node through ports of its own (subject.ts): so the node can open it.
  // What runs in browsers, in .tsx files; the rest of it is pure and tested like any other room.
  console: { pure: false, imports: [], packages: ['preact', '@preact/signals', 'uplot'] },
  admin: {
    pure: false,
    imports: ['base', 'config', 'security', 'transport', 'control-plane', 'telemetry'],
    // Products describe their pages in the words of the console.
    importsTypes: ['console'],
    importsFiles: ['src/native/package-files.ts', 'src/os/node-http.ts'],
    packages: ['fastify'],
  },
  replica: {
    pure: false,
    imports: ['base', 'options', 'config', 'raft', 'flow', 'wal', 'snapshot', 'transport', 'apply'],
    importsTypes: ['native'],
    importsFiles: ['src/os/free-space.ts', 'src/os/lent-bytes.ts'],
  },
  'key-value': {
    pure: false,
    imports: ['base', 'options', 'native', 'apply', 'transport'],
    importsFiles: ['src/os/lent-bytes.ts'],
    packages: ['msgpackr'],
  },
  machine: {
    pure: false,
    imports: ['base', 'options', 'os', 'native', 'apply', 'transport'],
    packages: ['msgpackr', 'sorted-btree'],
  },
  sqlite: {
    pure: false,
    imports: ['base', 'os', 'native', 'apply', 'machine'],
  },
  database: {
    pure: false,
    imports: ['base', 'options', 'os', 'native', 'apply', 'transport', 'machine', 'sqlite'],
  },
  'control-plane': {
    pure: true,
    imports: ['base'],
    importsTypes: ['raft', 'apply'],
  },
  client: {
    pure: false,
    imports: [
      'base',
      'options',
      'config',
      'flow',
      'os',
      'security',
      'transport',
      'key-value',
      'machine',
    ],
    importsTypes: ['control-plane'],
    // Two tables without behaviour: what a node says of itself, and the arguments of its calls.
    importsFiles: ['src/replica/status/node-status.ts', 'src/control-plane/call-arguments.ts'],
    packages: ['msgpackr'],
  },
  node: {
    pure: false,
    imports: [
      'base',
      'options',
      'config',
      'raft',
      'flow',
      'os',
      'native',
      'wal',
      'snapshot',
      'security',
      'transport',
      'apply',
      'replica',
      'client',
      'key-value',
      'machine',
      'database',
      'control-plane',
      'telemetry',
      'admin',
    ],
    importsTypes: ['console'],
    // A salvage applies a log of pages without opening SQLite.
    importsFiles: ['src/sqlite/page-log/position.ts'],
  },
  toolkit: {
    pure: false,
    imports: ['base', 'options', 'config', 'os', 'security'],
    // DiskRecovery restarts a program of runNode by the engine's table of stop causes.
    importsTypes: ['node', 'replica', 'telemetry'],
    importsFiles: [
      'src/node/replicas/reopening.ts',
      'src/node/replicas/stop-causes.ts',
      'src/replica/stop-errors.ts',
      'src/transport/plain-connections.ts',
    ],
    packages: ['commander', 'csv-parse', 'iconv-lite', 'string-width'],
  },
  testing: {
    pure: false,
    imports: ['base', 'options', 'config', 'os', 'machine', 'database', 'client', 'node'],
    importsTypes: ['apply'],
    // checkMachine treats a raw machine as a replica does.
    importsFiles: ['src/apply/machine-output.ts', 'src/apply/state-machine.ts'],
  },
  cli: {
    pure: false,
    imports: ['base', 'config', 'public'],
    // The executable plugs the benchmarks in when they are asked for; nothing else knows them.
    importsFiles: [
      'bench/command.ts',
      'src/client/cluster-lock.ts',
      'src/key-value/codec.ts',
      'src/key-value/extended-commands.ts',
      'src/database/describe-entry.ts',
      'src/database/mount/drivers.ts',
      'src/database/mount/mount-record.ts',
      'src/database/mount/placeholder.ts',
      'src/native/addon.ts',
      'src/native/package-files.ts',
      'src/os/absolute-paths.ts',
      'src/os/disk-tmpdir.ts',
      'src/os/node-http.ts',
      'src/os/yarn.ts',
      'src/security/certificate.ts',
      'src/security/identity.ts',
      'src/toolkit/local-cluster.ts',
      'src/toolkit/probe-ports.ts',
      'src/toolkit/read-lines.ts',
      'src/toolkit/run-program.ts',
      'src/toolkit/signals.ts',
      'src/toolkit/table.ts',
      'src/telemetry/application-reasons.ts',
      'src/telemetry/explanations.ts',
      'src/telemetry/incidents.ts',
      'src/telemetry/last-state.ts',
      'src/telemetry/node-reasons.ts',
      'src/telemetry/node-record.ts',
      'src/telemetry/dropped-lines.ts',
      'src/telemetry/ranking.ts',
      'src/node/common/partition-settings.ts',
      'src/node/databases/mounts.ts',
      'src/node/last-error.ts',
      'src/node/members/restored-cluster.ts',
      'src/node/recovery/salvage-pages.ts',
      'src/node/replicas/stop-causes.ts',
      'src/node/standby/applications.ts',
      'src/node/standby/standby.ts',
      'src/client/client.ts',
      'src/machine/codec/replies.ts',
      'src/database/tasks/script.ts',
      'src/database/tasks/sql-operation.ts',
      'src/machine/entries/sql-partition.ts',
      'src/database/sessions/handle-arguments.ts',
      'src/database/hrana/hrana-server.ts',
      'src/database/migrations/conventions.ts',
      'src/database/migrations/import-history.ts',
      'src/sqlite/driver/compiled-statement.ts',
      'src/sqlite/driver/connection.ts',
      'src/sqlite/guard/sql-rules.ts',
      'src/sqlite/driver/sql-errors.ts',
      'src/sqlite/driver/sql-statements.ts',
      'src/machine/storage/rules.ts',
      'src/transport/wire/catalog.ts',
      'src/transport/probe.ts',
      'src/transport/socket-file.ts',
    ],
    packages: ['commander', 'cli-progress', 'smol-toml'],
  },
}

/**
 * Folders inside a module, and the folders of that module that each may import. `.` stands for the files directly in it.
 * @type {Record<string, Record<string, string[]>>}
 */
export const folders = {
  'src/node': layered([
    ...['common', 'keys', 'proofs', 'members', 'replicas', 'partitions', 'recovery', 'control'],
    ...['standby', 'observe', 'serve', 'databases', 'machines', 'sleep', 'thread', '.'],
  ]),
  'src/machine': layered([
    ...['codec', 'storage', 'memory', 'metadata', 'entries', 'state', 'runtime', '.'],
  ]),
  'src/sqlite': layered(['driver', 'guard', 'page-log', 'file', '.']),
  'src/database': layered([
    ...[
      'migrations',
      'statements',
      'tasks',
      'entries',
      'page-log',
      'write-lock',
      'statement-log',
      'standby',
      'runtime',
      'mount',
      'sessions',
      'hrana',
      'client',
      '.',
    ],
  ]),
  'src/transport': {
    wire: [],
    '.': ['wire'],
    peer: ['.', 'wire'],
    server: ['.', 'wire'],
  },
}

/**
 * @param {string[]} names the lowest first
 * @returns {Record<string, string[]>} each may import those before it
 */
function layered(names) {
  return Object.fromEntries(names.map((name, position) => [name, names.slice(0, position)]))
}

/**
 * Folders that only one file may import. The statement log serves old and plain databases, and nothing new builds on it.
 * @type {Record<string, string>}
 */
export const leaves = { 'src/database/statement-log': 'src/database/runtime/database.ts' }

/** The public entry points: they export and do nothing else, so they may import every room but the command. */
export const publicEntries = [
  'src/index.ts',
  'src/log.ts',
  'src/client.ts',
  'src/admin.ts',
  'src/security.ts',
  'src/snapshot.ts',
  'src/control.ts',
  'src/service.ts',
  'src/sqlite.ts',
  'src/testing.ts',
]

/** Measuring code: the public API from outside, raw system calls through the addon, the command's flags and local cluster. */
export const bench = {
  imports: ['base', 'config', 'native', 'public', 'cli', 'bench'],
  importsFiles: ['src/key-value/codec.ts', 'src/node/observe/mounts.ts', 'src/os/disk-tmpdir.ts'],
}

/**
 * Folders of native/wal, and the folders whose headers each may include. All may include types.h, options.h and stats.h;
 * `log` is the facade, log.h and log.cc.
 * @type {Record<string, string[]>}
 */
export const walFolders = {
  '.': [],
  format: ['.'],
  store: ['.', 'format'],
  read: ['.', 'format', 'store'],
  write: ['.', 'format', 'store'],
  recover: ['.', 'format', 'store', 'read', 'write'],
  log: ['.', 'format', 'store', 'read', 'write', 'recover'],
  offline: ['.', 'format', 'store', 'read', 'recover', 'log'],
}

/** Rooms of native/ and the rooms whose headers they may include. @type {Record<string, string[]>} */
export const nativeRooms = {
  base: [],
  os: ['base'],
  crypto: ['base', 'os'],
  wal: ['base', 'os', 'crypto'],
  rows: ['base'],
  vendor: [],
  pages: ['base', 'os', 'crypto'],
  sqlite: ['base', 'os', 'pages', 'vendor'],
  binding: ['base', 'os', 'crypto', 'wal', 'rows', 'pages', 'sqlite'],
  simulation: ['base', 'os', 'wal', 'binding'],
  fuzz: ['base', 'os', 'crypto', 'wal', 'pages'],
  test: ['base', 'os', 'crypto', 'wal', 'rows', 'pages', 'sqlite'],
}
