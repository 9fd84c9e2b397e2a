// What the API reference says about each entry of the package. Links are relative to its pages.

/** `main` names the exports that come first, each with its example: a file of docs/examples, or the first block of
 *  JavaScript below a heading of a page. Tests run both kinds. An export of several entries is described by the first of them. */
export const entries = {
  '.': {
    introduction: 'A node, its partitions and their state machines.',
    main: {
      defineMachine: 'docs/examples/counter.mjs',
      memory: 'docs/examples/counter.mjs',
      Node: 'docs/examples/counter.mjs',
      Partition: 'docs/examples/state-machine.mjs',
    },
  },
  './client': {
    introduction: 'The remote client, and [the key-value store](../../guide/key-value.md).',
    main: {
      Client: 'docs/guide/key-value.md#read-and-write',
      KeyValueClient: 'docs/guide/key-value.md#read-and-write',
    },
  },
  './log': {
    introduction: 'The durable log, without replication.',
    main: {
      DurableLog: 'docs/guide/log.md#append-and-read',
      verifyProof: 'docs/examples/encrypted-log.mjs',
    },
  },
  './sqlite': {
    introduction: 'Replicated SQLite databases.',
    main: { defineDatabase: 'docs/guide/sqlite.md#a-replicated-sqlite-database' },
  },
  './testing': {
    introduction: 'Clusters and processes for your tests.',
    main: {
      checkMachine: 'docs/guide/state-machines.md#test-it',
      TestCluster: 'docs/guide/testing-your-code.md#a-cluster-in-the-tests-process',
    },
  },
  './admin': {
    introduction: 'Your own routes, checks and console pages on the admin listener.',
    main: { AdminOptions: 'docs/management.md#adding-routes-and-checks' },
  },
  './control': {
    introduction:
      'Calls and results of the control plane, such as [barriers](../feeds.md#barriers).',
    main: { ControlFeeds: 'docs/examples/barrier.mjs' },
  },
  './security': {
    introduction:
      'Certificates, identities, [signing requests](../service.md#signing-requests) and the audit log.',
    main: { issueCertificate: 'docs/examples/certificates.mjs' },
  },
  './snapshot': {
    introduction:
      'Snapshots and backups, without a running node. [Backup and restore](../../guide/backup.md) shows the same operations as commands.',
    main: { openArchive: 'docs/examples/inspect-backup.mjs' },
  },
  './service': {
    introduction: 'Listeners, commands and input files for programs built on clustor.',
    main: { Gate: 'docs/reference/service.md#authorize-requests-on-your-listener' },
  },
  './register': {
    introduction:
      'Exports nothing. Loading it runs a node inside [an existing SQLite application](../../guide/existing-applications.md).',
  },
  './completion': {
    introduction:
      'Shell completion for programs built with commander, as in [the `clustor` command](../cli.md).',
    main: { completionScript: 'docs/examples/completion.mjs' },
  },
}

/** Exports that few programs need, and that have a page of their own. */
export const recoveryTools = {
  page: 'recovery.md',
  introduction:
    'Functions of `clustor` that inspect, force and restore data directories and backups. [Recover from a loss](../../guide/recovery.md) says when to use which.',
  names:
    `BackupContents ClusterRestore DamagedFiles ForcedRecovery PrunedPartition PruneOptions ReplacedPartition ReplaceOptions
    RestoreClusterOptions RestoredPartition RestoreOptions StoppedMember Survivor forceNodeRecovery forceRecovery inspectMember
    inspectSurvivor listBackup missingPartitions mostAdvancedFirst onlyCopies pruneBackup putBack readRevocations rejoinFromBackup
    replaceFromBackup restoreBackup restoreCluster setAside verifyBackup`.split(/\s+/),
}
