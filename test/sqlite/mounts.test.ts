/** One application with `node.mount`, on an encrypted database. Each function that is passed to `inApp` runs in its process. */
import { readFileSync, writeFileSync } from 'node:fs'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import type * as Sqlite from '../../src/sqlite.js'
import { clustor, untilOutput } from '../cluster/command.js'
import { testNeeding } from '../support/needs.js'
import type * as Differential from './differential/mounts.js'
import { hasBuiltInDriver } from './fixtures/driver.js'
import { createLarge, fillLarge, smallCaches } from './fixtures/large-rows.js'
import type { App } from './fixtures/mounted-app.js'
import { MountedCluster, registerUrl } from './fixtures/mounted-cluster.js'
import { canWatch, PlaintextWatch } from './fixtures/plaintext-watch.js'

let cluster: MountedCluster
const inApp = <Result, Input>(code: (app: App, input: Input) => Result, input?: Input) =>
  cluster.run('n1', code, input)
const codesOf = (outcomes: readonly string[]) => outcomes.map((outcome) => outcome.split(':')[0])

function test(title: string, body: (t: ExecutionContext) => Promise<void>): void {
  const onEmptyTable = async (t: ExecutionContext): Promise<void> => {
    await inApp(({ db, inject }) => {
      inject('none')
      db.exec('DROP TABLE IF EXISTS a; CREATE TABLE a (v)')
    })
    await body(t)
  }
  ava.serial(title, onEmptyTable)
}

/** Also checks that the body has exceeded SQLite's caches, and that no file of the application had a readable row. */
function testWatched(title: string, body: (t: ExecutionContext) => Promise<void>): void {
  const watched = async (t: ExecutionContext): Promise<void> => {
    using watch = await PlaintextWatch.start([cluster.process('n1').child.pid!], cluster.directory)
    await body(t)
    t.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
  }
  testNeeding('Linux', canWatch, title, watched, test)
}

ava.before(async () => {
  cluster = new MountedCluster(await MountedCluster.prepare({ names: ['n1'] }))
  const keysFile = cluster.path('keys.json')
  await clustor(['keys', 'create', keysFile])
  await cluster.startInCode('n1', { keysFile })
})
ava.after.always(() => cluster.remove())

test('a mount works beside commands, sqlClient and live queries, and shows them only commits', async (t) => {
  const seen = await inApp(async ({ db, column, handle, url }) => {
    const { sqlClient } = (await import(
      new URL('../../../src/sqlite.js', url).href
    )) as typeof Sqlite
    const shop = await handle()
    await shop.commands.exec("INSERT INTO a VALUES ('command')")
    await sqlClient(shop).execute("INSERT INTO a VALUES ('client')")
    db.exec("BEGIN; ALTER TABLE a ADD w; INSERT INTO a (v) VALUES ('mount')")
    const live = []
    for await (const values of shop.live.column('SELECT v FROM a')) {
      if (live.push(values.join()) === 2) break
      db.exec('COMMIT')
    }
    await shop.commands.exec('UPDATE a SET w = length(v)')
    return [...live, column('SELECT w FROM a').join()]
  })

  t.deepEqual(seen, ['command,client', 'command,client,mount', '7,6,5'])
})

test("temporary objects, functions, attached files and VACUUM are SQLite's own", async (t) => {
  const seen = await inApp(({ open, column }) => {
    const own = open()
    own.function('twice', { deterministic: true }, (value: number) => 2 * value)
    own.exec(`
      PRAGMA journal_mode = WAL; PRAGMA journal_mode = OFF; PRAGMA locking_mode = EXCLUSIVE; PRAGMA page_size = 512;
      CREATE INDEX doubled ON a (twice(v));
      CREATE TEMP TABLE copies (v);
      CREATE TEMP TRIGGER copying AFTER INSERT ON a BEGIN INSERT INTO copies VALUES (twice(new.v)); END;
      ATTACH 'local.db' AS local;
      BEGIN; INSERT INTO a VALUES (4); CREATE TABLE local.b AS SELECT * FROM copies; COMMIT;
      PRAGMA cache_size = 5;
      BEGIN; INSERT INTO a VALUES (0); CREATE TABLE spilled AS SELECT zeroblob(300000); ROLLBACK;
      CREATE TABLE large AS SELECT zeroblob(300000); DROP TABLE large; VACUUM`)
    const found = ['SELECT * FROM b', 'PRAGMA freelist_count', 'PRAGMA integrity_check'].flatMap(
      (sql) => column(sql, own),
    )
    own.close()
    return [...found, ...column('SELECT v FROM a'), ...column('SELECT * FROM b', open('local.db'))]
  })

  t.deepEqual(seen, [8, 0, 'ok', 4, 8])
})

test('an open connection follows an incremental vacuum, and the rewrite that enables it', async (t) => {
  const vacuum = (flag: string) =>
    clustor(['sql', 'vacuum', 'shop', flag, '--endpoints', cluster.endpoint('n1')])
  t.like(await vacuum('--enable-incremental'), { code: 0 })
  await inApp(({ db }) => {
    db.exec(
      'CREATE TABLE gone AS SELECT zeroblob(900000); INSERT INTO a VALUES (zeroblob(90000)); DROP TABLE gone',
    )
  })

  t.like(await vacuum('--incremental'), { code: 0 })

  const seen = await inApp(({ db, column }) => {
    db.exec("INSERT INTO a VALUES ('after')")
    return ['SELECT length(v) FROM a', 'PRAGMA freelist_count', 'PRAGMA integrity_check'].flatMap(
      (sql) => column(sql),
    )
  })
  t.deepEqual(seen, [90_000, 5, 0, 'ok'])
})

for (const [fault, code] of [
  ['lost commit', 'SQLITE_BUSY'],
  ['unknown commit', 'SQLITE_IOERR_FSYNC'],
] as const) {
  test(`every method that ends a statement reports its ${fault}`, async (t) => {
    const { outcomes, count } = await inApp(
      ({ db, open, attempt, column, inject }, injected: typeof fault) => {
        const sql = 'INSERT INTO a VALUES (1) RETURNING v'
        const begun = (connection = db) => {
          const rows = connection.prepare(sql).iterate()
          rows.next()
          return rows
        }
        const calls: (() => unknown)[] = [
          () => db.exec(sql),
          () => db.prepare(sql).run(),
          () => db.prepare(sql).get(),
          () => db.prepare(sql).all(),
          () => begun().next(),
          () => begun().return(),
          () => db.exec(`BEGIN; ${sql}; COMMIT`),
          () => db.exec(`SAVEPOINT s; ${sql}; RELEASE s`),
        ]
        const { createTagStore } = db as {
          createTagStore?: () => Record<string, (sql: string[]) => unknown>
        }
        if (createTagStore !== undefined) {
          const other = open()
          for (const name of ['run', 'get', 'all'])
            calls.push(() => createTagStore.call(db)[name]!([sql]))
          calls.push(() => {
            begun(other)
            other.close()
          })
          const replaced = open()
          const image = Reflect.apply(Reflect.get(db, 'serialize') as () => unknown, db, [])
          calls.push(() => {
            begun(replaced)
            Reflect.apply(Reflect.get(db, 'deserialize') as (from: unknown) => void, replaced, [
              image,
            ])
          })
          for (const name of ['close', Symbol.dispose])
            calls.push(() => {
              const statement = db.prepare(sql)
              statement.iterate().next()
              Reflect.apply(Reflect.get(statement, name) as () => void, statement, [])
            })
        }
        inject(injected)
        return { outcomes: calls.map(attempt), count: column('SELECT count(*) FROM a')[0] }
      },
      fault,
    )

    t.deepEqual(
      codesOf(outcomes),
      outcomes.map(() => code),
    )
    t.is(count, fault === 'lost commit' ? 0 : outcomes.length)
  })
}

test('get() reports a deferred foreign key, which its driver hides on a file', async (t) => {
  const outcome = await inApp(({ db, attempt }) => {
    db.exec(
      'CREATE TABLE tree (id INTEGER PRIMARY KEY, parent REFERENCES tree DEFERRABLE INITIALLY DEFERRED)',
    )
    return attempt(() => db.prepare('INSERT INTO tree VALUES (1, 2) RETURNING id').get())
  })

  t.regex(outcome, /^SQLITE_CONSTRAINT_FOREIGNKEY/)
})

test('a failed COMMIT ends its transaction, and one ROLLBACK of that connection succeeds', async (t) => {
  const { outcomes, values } = await inApp(({ db, open, attempt, column, inject }) => {
    const run = (sql: string, connection = db) => attempt(() => connection.prepare(sql).run())
    inject('lost commit')
    db.exec("BEGIN; INSERT INTO a VALUES ('lost')")
    const failed = run('COMMIT')
    inject('none')
    db.exec("INSERT INTO a VALUES ('later')")
    return {
      outcomes: [failed, run('ROLLBACK', open()), run('ROLLBACK'), run('ROLLBACK')],
      values: column('SELECT v FROM a', open()),
    }
  })

  t.deepEqual(codesOf(outcomes), ['SQLITE_BUSY', 'SQLITE_ERROR', 'ok', 'SQLITE_ERROR'])
  t.deepEqual(values, ['later'])
})

test('a failed wait is no "no such column", and is logged and shown by why', async (t) => {
  const outcome = await inApp(({ db, open, attempt, inject }) => {
    open().exec('ALTER TABLE a ADD w')
    inject('no read')
    return attempt(() => db.prepare('SELECT w FROM a'))
  })

  t.regex(outcome, /^SQLITE_PROTOCOL: .*no majority/)
  await cluster.process('n1').printed(/ERR_MOUNT_CALL_FAILED: .*no majority/, 'stderr')
  await untilOutput(
    () => clustor(['why', '--data-dir', cluster.dataDir('n1')]),
    /app\.db/,
    /no\s+majority/,
  )
})

test("a program finds only its own tables, and cannot harm the engine's", async (t) => {
  const { names, outcomes } = await inApp(async ({ open, attempt, column, handle }) => {
    const own = open()
    const harm = () =>
      [
        'DROP TABLE _CLUSTOR_keys; DROP INDEX _clustor_timers_due; ANALYZE; REINDEX',
        'DELETE FROM _Clustor_header',
        'ALTER TABLE _clustor_keys RENAME TO k',
        'CREATE TRIGGER t AFTER INSERT ON _clustor_keys BEGIN SELECT 1; END',
        'ALTER TABLE a RENAME TO _clustor_mine',
      ].map((sql) => attempt(() => own.exec(sql)))
    const first = harm()
    const unsafe = own as Partial<
      Record<'setAuthorizer' | 'unsafeMode' | 'enableDefensive', (value: unknown) => void>
    >
    unsafe.setAuthorizer?.(() => 0)
    unsafe.unsafeMode?.(true)
    unsafe.enableDefensive?.(false)
    const second = [
      ...harm(),
      attempt(() => own.exec('PRAGMA writable_schema = ON; DELETE FROM sqlite_master')),
    ]
    await (await handle()).commands.exec('SELECT 1', { idempotencyKey: 'its table is there' })
    const listed = own
      .prepare('PRAGMA table_list')
      .all()
      .map(({ name }) => name)
    return {
      names: [...column('SELECT name FROM main."sqlite_master"', own), ...listed],
      outcomes: [...first, ...second],
    }
  })

  const refused = ['ok', ...Array<string>(4).fill('SQLITE_AUTH')]
  t.deepEqual(codesOf(outcomes), [...refused, ...refused, 'SQLITE_AUTH'])
  t.true(names.includes('a'))
  t.notRegex(names.join(), /clustor/)
})

test('connections of one thread never wait for each other, and an iterator keeps its state', async (t) => {
  const seen = await inApp(({ db, open, attempt }) => {
    const other = open()
    other.exec('PRAGMA busy_timeout = 0')
    db.exec('BEGIN; INSERT INTO a VALUES (1), (2)')
    const blocked = attempt(() => other.exec('DELETE FROM a'))
    db.exec('COMMIT; BEGIN; SELECT * FROM a')
    other.exec('INSERT INTO a VALUES (3)')
    const outdated = attempt(() => db.exec('DELETE FROM a'))
    db.exec('ROLLBACK')
    const values = []
    for (const { v } of db.prepare('SELECT v FROM a').iterate()) {
      values.push(v)
      other.exec('DELETE FROM a')
    }
    return [
      blocked,
      outdated,
      values.join(),
      attempt(() => open(':memory:').exec("ATTACH 'app.db' AS m")),
    ]
  })

  t.deepEqual(codesOf(seen), ['SQLITE_BUSY', 'SQLITE_BUSY_SNAPSHOT', '1,2,3', 'SQLITE_CANTOPEN'])
})

test('worker threads count exactly with clustor/register, and cannot write without it', async (t) => {
  const script = `
    import { parentPort, workerData } from 'node:worker_threads'
    if (workerData) await import('${registerUrl}')
    const db = (await import('${new URL('fixtures/driver.js', import.meta.url).href}')).connect('app.db')
    for (let count = 0; count < 30; count++) {
      db.exec('BEGIN IMMEDIATE')
      db.prepare('UPDATE a SET v = ?').run(db.prepare('SELECT v FROM a').get().v + 1)
      db.exec('COMMIT; UPDATE a SET v = v + 1; DELETE FROM a WHERE v < 0')
    }
    parentPort.postMessage('ok')`
  writeFileSync(cluster.homeOf('n1', 'worker.mjs'), script)

  const { outcomes, total } = await inApp(async ({ db, column }) => {
    const { Worker } = process.getBuiltinModule('node:worker_threads')
    db.exec('INSERT INTO a VALUES (0)')
    const running = [true, true, false].map(
      (workerData) =>
        new Promise((resolve) =>
          new Worker('./worker.mjs', { workerData }).on('message', resolve).on('error', resolve),
        ),
    )
    return { outcomes: await Promise.all(running), total: column('SELECT v FROM a')[0] }
  })

  t.like(outcomes, ['ok', 'ok', hasBuiltInDriver ? { errcode: 8 } : { code: 'SQLITE_READONLY' }])
  t.is(total, 120)
  await cluster.process('n1').printed(/import clustor\/register in each worker thread/, 'stderr')
})

test('a mount never hides a file, and checks its options', async (t) => {
  writeFileSync(cluster.homeOf('n1', 'my data.db'), 'rows')
  writeFileSync(cluster.homeOf('n1', 'moved.db-wal'), 'commits')

  const [file, wal, twice, misspelt, url] = await inApp(({ node }) => {
    const attempts: [string, object][] = [
      ['my data.db', {}],
      ['moved.db', {}],
      ['./app.db', {}],
      ['new.db', { stalems: 1 }],
      ['file:./dev.db', {}],
    ]
    return Promise.all(
      attempts.map(([path, options]) => node.mount('shop', path, options).then(() => 'ok', String)),
    )
  })

  t.regex(file!, /clustor sql import shop '.*my data\.db'/)
  t.regex(wal!, /moved\.db-wal may hold transactions/)
  t.regex(twice!, /mounted already/)
  t.regex(url!, /give the plain path of a file/)
  t.regex(misspelt!, /did you mean staleMs/)
  t.is(readFileSync(cluster.homeOf('n1', 'my data.db'), 'utf8'), 'rows')
})

test('with staleMs a read asks nobody, sees its own commits, and fails once the mount is closed', async (t) => {
  const seen = await inApp(async ({ node, open, column, attempt, inject }) => {
    const mount = await node.mount('shop', 'stale.db', { staleMs: 3_600_000 })
    const stale = open('stale.db')
    stale.exec("INSERT INTO a VALUES ('own')")
    const first = column('SELECT v FROM a', stale).join()
    inject('no read')
    const second = column('SELECT v FROM a', stale).join()
    await mount.close()
    return [first, second, attempt(() => stale.exec('SELECT * FROM a'))]
  })

  t.deepEqual(codesOf(seen), ['own', 'own', 'SQLITE_PROTOCOL'])
})

test('random SQL gives the rows and errors of plain SQLite', async (t) => {
  const differences = await inApp(async ({ url }, seeds: string) => {
    const { compareWithPlain } = (await import(
      new URL('../differential/mounts.js', url).href
    )) as typeof Differential
    return compareWithPlain('app.db', seeds)
  }, process.env['SQL_SEEDS'] ?? '1-8')

  t.deepEqual(differences, [])
})

testWatched('large sorts, temporary tables, savepoints and VACUUM are as in a file', async (t) => {
  const seed = Number.parseInt(process.env['SQL_SEEDS'] ?? '1')

  const difference = await inApp(async ({ url }, given: number) => {
    const { compareLargeWithPlain } = (await import(
      new URL('../differential/mounts.js', url).href
    )) as typeof Differential
    return compareLargeWithPlain('app.db', given)
  }, seed)

  t.is(difference, null)
})

test('a node that drains waits for the transaction of its mount', async (t) => {
  const seen = await inApp(async ({ db, node, column, handle }) => {
    const shop = await handle()
    const events: unknown[] = []
    db.exec("BEGIN IMMEDIATE; INSERT INTO a VALUES ('committed')")
    const drained = node.drain().then(() => events.push('drained'))
    // The node's thread takes calls in order, so a drain that did not wait would end before these.
    for (let round = 0; round < 3; round++) await shop.queries.column('SELECT 1')
    db.exec('COMMIT')
    events.push(...column('SELECT v FROM a'))
    await drained
    return events
  })

  t.deepEqual(seen, ['committed', 'drained'])
})

test("after the node's thread has died no half transaction is stored, and connections go on with the next node", async (t) => {
  const [ok, replaced] = ['ok', 'SQLITE_IOERR_READ']
  const half = ["INSERT INTO a VALUES ('half')", replaced] as const
  const programs: { begin: string; steps: (readonly [sql: string, outcome: string])[] }[] = [
    { begin: 'BEGIN', steps: [half, ['ROLLBACK -- all', ok]] },
    { begin: 'BEGIN', steps: [half, ['COMMIT', replaced]] },
    { begin: 'BEGIN', steps: [half, ['BEGIN', ok], ['COMMIT', ok]] },
    {
      begin: 'BEGIN; SAVEPOINT s',
      steps: [
        ['ROLLBACK TO s', ok],
        half,
        ['RELEASE s', replaced],
        half,
        ['COMMIT', replaced],
        ['ROLLBACK', ok],
      ],
    },
    { begin: 'SAVEPOINT "S 1"', steps: [half, ['ROLLBACK TO `s 1`;', ok], ['RELEASE [s 1]', ok]] },
    {
      begin: 'SAVEPOINT s1; SAVEPOINT s2',
      steps: [['RELEASE s2', replaced], half, ['RELEASE s1', replaced]],
    },
  ]

  const { unknown, outcomes, values } = await inApp(
    async ({ db, open, openNode, node, attempt, column, inject }, given: typeof programs) => {
      db.exec("INSERT INTO a VALUES ('before')")
      const running = given.map((program) => ({ ...program, own: open() }))
      for (const { own, begin } of running) own.exec(`${begin}; SELECT * FROM sqlite_schema`)
      inject('thread dies')
      const last = attempt(() => db.exec("INSERT INTO a VALUES ('lost')"))
      await node.close().catch(() => undefined)
      inject('none')
      await openNode()
      return {
        unknown: last,
        outcomes: running.map(({ own, steps }, at) => [
          attempt(() =>
            at % 2 === 0
              ? own.exec('SELECT * FROM a')
              : [...own.prepare('SELECT * FROM a').iterate()],
          ),
          ...steps.map(([sql]) => attempt(() => own.prepare(sql).run())),
          attempt(() => own.exec("INSERT INTO a VALUES ('after')")),
        ]),
        values: column('SELECT v FROM a'),
      }
    },
    programs,
  )

  t.regex(unknown, /^SQLITE_IOERR_FSYNC/)
  t.deepEqual(values, ['before', ...programs.map(() => 'after')])
  t.deepEqual(
    outcomes.map(codesOf),
    programs.map(({ steps }) => [replaced, ...steps.map(([, outcome]) => outcome), ok]),
  )
})

testNeeding(
  'Linux',
  canWatch,
  "a connection's temporary files stay encrypted while the node has no file open",
  async (t) => {
    const own = new MountedCluster(await MountedCluster.prepare({ names: ['n1'] }))
    t.teardown(() => own.remove())
    await own.startInCode('n1', { keysFile: cluster.path('keys.json') })
    using watch = await PlaintextWatch.start([own.process('n1').child.pid!])

    await own.run(
      'n1',
      async ({ db, node }, [setUp, fill]: string[]) => {
        db.exec(setUp!)
        const filling = db.prepare(fill!)
        await node.close()
        filling.run()
      },
      [`${smallCaches}; ${createLarge.replace('TABLE', 'TEMP TABLE')}`, fillLarge()],
    )

    t.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
  },
  ava.serial,
)

test("a vacuum that lacks a function of the application gives SQLite's error", async (t) => {
  await inApp(({ db }) => {
    db.function('slug', { deterministic: true, varargs: false }, (text: unknown) =>
      String(text).toLowerCase(),
    )
    db.exec("CREATE INDEX by_slug ON a (slug(v)); INSERT INTO a VALUES ('A')")
  })

  const { stderr } = await clustor([
    'sql',
    'vacuum',
    'shop',
    `--endpoints=${cluster.endpoint('n1')}`,
  ])

  t.regex(stderr, /function: slug/)
  t.notRegex(stderr, /disk space/)
})
