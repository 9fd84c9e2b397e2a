import type { PlantedBug } from './planted.js'

/** Bugs that the database storms must find. */
export const databaseBugs: readonly PlantedBug[] = [
  {
    name: 'the metadata keeps the changes of a batch that was rolled back',
    file: 'machine/state/machine-state.js',
    text: "if (this.#batch === 'running')",
    replacement: 'if (false)',
  },
  {
    name: 'a transaction gives up its turn between a read and its first write',
    file: 'database/sessions/connection.js',
    text: 'const reply = await transaction.remote.run(list);',
    replacement: `if (hasWrites && !transaction.hasWritten) {
      await transaction.remote.rollback();
      transaction.remote = await this.#database.begin({ areKeysOff: false });
    }
    const reply = await transaction.remote.run(list);`,
  },
  {
    name: 'the layers of a lost leadership stay under the pages of the next leader',
    file: 'sqlite/page-log/page-log.js',
    text: "this.report('other-write');",
    replacement: '',
  },
  {
    name: 'the parts of an abandoned write stay staged',
    file: 'sqlite/page-log/page-log.js',
    text: 'this.#checked(() => this.#native.stage(this.#log, piece, isFirst));',
    replacement: `this.#checked(() => this.#native.stage(this.#log, piece, isFirst && !this.isStaging));
      this.isStaging = true;`,
    also: [
      {
        file: 'sqlite/page-log/page-log.js',
        text: 'const isOwn = this.isOwn(id);',
        replacement: 'const isOwn = this.isOwn(id); this.isStaging = false;',
      },
    ],
  },
  {
    name: 'the switch to statements forgets the idempotency keys',
    file: 'database/page-log/switch-tables.js',
    text: 'FROM _clustor_keys ORDER BY id',
    replacement: 'FROM _clustor_keys WHERE false',
  },
  {
    name: 'only the first of the transactions that share a commit keeps its update',
    file: 'database/write-lock/page-transaction.js',
    text: 'this.#write.keep();',
    replacement: 'if (this.#host.wantedKey !== null) this.#write.keep();',
  },
  {
    name: "a query of a node's handle trusts the confirmation of an earlier one",
    file: 'node/databases/local-access.js',
    text: '< ageMsMax',
    replacement: '< 2000',
  },
  {
    name: 'a rollback does not confirm what its transaction has read',
    file: 'database/write-lock/page-transaction.js',
    text: '!this.#settings.isConfirmed',
    replacement: 'false',
  },
  {
    name: 'a rejected call keeps its changes in a shared commit',
    file: 'sqlite/page-log/shared-transaction.js',
    text: 'this.#write.connection.rollbackToSavepoint();',
    replacement: '',
  },

  // What a transaction may read.
  {
    name: 'a remote transaction reads uncommitted writes',
    file: 'database/write-lock/served-transaction.js',
    text: 'readsCommitted: true',
    replacement: 'readsCommitted: false',
  },
  {
    name: 'a read-only transaction begins without a linearizable read',
    file: 'node/databases/local-access.js',
    text: 'return read(replica, {}, {',
    replacement: "return read(replica, { consistency: 'local' }, {",
  },
  {
    name: 'a deposed leader begins a remote transaction',
    file: 'node/databases/statement-service.js',
    text: 'const parts = await this.#replica.read(() => this.#parts());',
    replacement: 'this.#assertLeader(); const parts = this.#parts();',
  },

  // What a transaction may build on.
  {
    name: 'a follower begins its transactions before it has caught up',
    file: 'database/write-lock/transaction-queue.js',
    text: 'await this.#catchUp(grant, log);',
    replacement: ';',
    also: [
      {
        file: 'database/write-lock/transaction-queue.js',
        text: 'grant.start.checksum === log.newestChecksum &&',
        replacement: '',
      },
    ],
  },
  {
    name: "a transaction goes on with a lock whose request has left the leader's queue",
    file: 'database/page-log/execution.js',
    text: 'staysQueued: !isLast',
    replacement: 'staysQueued: false',
  },
  {
    name: 'the next transaction builds on one that was rolled back',
    file: 'sqlite/page-log/writing-connection.js',
    text: "this.run('ROLLBACK');",
    replacement: '{}',
  },

  // What a transaction may report.
  {
    name: 'a transaction without writes does not confirm what it has read',
    file: 'database/write-lock/page-transaction.js',
    text: 'this.#host.join(entry);',
    replacement: 'entry && this.#host.join(entry);',
  },
  {
    name: 'a transaction is acknowledged when the leader has its pages',
    file: 'database/write-lock/leader-grant.js',
    text: 'return this.details.outcomeOf(batch.write.id);',
    replacement: "return Promise.resolve('committed');",
  },
  {
    name: 'a transaction with an unknown outcome is reported as rolled back',
    file: 'database/write-lock/transaction-runner.js',
    text: "outcome === 'lost' || key === null",
    replacement: 'true',
  },
  {
    name: 'a transaction stores no key by which its outcome is found',
    file: 'database/write-lock/page-transaction.js',
    text: 'if (wantedKey !== null) {',
    replacement: 'if (false) {',
  },
  {
    name: 'a mount acknowledges a commit with an unknown outcome',
    file: 'database/mount/mounted-database.js',
    text: 'outcome = await this.#findOutcome(write, lock, deadline);',
    replacement: "outcome = 'committed';",
  },
  {
    name: 'a mount acknowledges a commit when the leader has its draft',
    file: 'database/mount/mounted-database.js',
    text: 'await deadline.race(write.outcome)',
    replacement: "'committed'",
  },
  {
    name: 'small writes may fill a disk for good',
    file: 'database/page-log/admission.js',
    text: 'space.takesSmallWrite(pageBytes)',
    replacement: 'true',
  },
]
