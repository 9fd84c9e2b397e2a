import test from 'ava'
import type { Answers } from '../../sql/messages.js'
import { closeEngine, Events, rule, Tables } from './tables.js'

test.after.always(closeEngine)

const check = async (tables: Tables, sql: string): Promise<readonly string[]> => {
  const request = { kind: 'check', name: 'checked', sql, sequences: 'position' } as const
  return ((await tables.database.answer(request)) as Answers['check']).warnings
}
const parked = 'SELECT "table", position, reason FROM craton.parked_events'

test.serial(
  'time, random values, UUIDs and sequences survive a rebuild and the erasure of others',
  async (t) => {
    const events = new Events()
    events.add('ann', 'open')
    events.add('bob', 'open')
    events.migrate(`
    CREATE SEQUENCE invoice START 1000 CACHE 20;
    CREATE FUNCTION stamp() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN localtime(0) || ' now() ' || pg_catalog.random(); END $$;
    CREATE TABLE accounts (name text, n serial, m bigint GENERATED ALWAYS AS IDENTITY, invoice int, day date DEFAULT CURRENT_DATE,
      at timestamptz DEFAULT now(), a uuid DEFAULT gen_random_uuid(), b uuid DEFAULT uuidv7(), lot float8, stamp text);
    INSERT INTO accounts (name) VALUES ('bänk');
    CREATE VIEW clock AS SELECT now(), random() AS lot;
    ${rule('open', `INSERT INTO accounts (name, invoice, lot, stamp) VALUES (NEW.stream, nextval('invoice'), random(), stamp())`)}`)
    const tables = await Tables.build(events, 1)
    await check(tables, `INSERT INTO accounts (name) VALUES ('rehearsed')`)
    events.add('ann', 'open')
    events.add('cy', 'open')
    await tables.catchUp()
    const all = await tables.rows('TABLE accounts')

    t.deepEqual(
      await tables.rows(
        `SELECT name, n, m, invoice, day, at::date FROM accounts WHERE name <> 'ann'`,
      ),
      [
        '(bob,3,3,1001,2026-01-02,2026-01-02)',
        '(bänk,1,1,,2026-01-03,2026-01-03)',
        '(cy,6,6,1004,2026-01-05,2026-01-05)',
      ],
    )
    const distinct = `SELECT count(DISTINCT a), count(DISTINCT lot), bool_and(lot >= 0 AND lot < 1 AND stamp ~ '^00:00:00 now\\(\\) 0'
    AND a::text ~ '^.{14}4.{4}[89ab]' AND ('x' || left(replace(b::text, '-', ''), 12))::bit(48)::bigint = extract(epoch FROM at) * 1000) FROM accounts`
    t.deepEqual(await tables.rows(distinct), ['(5,4,t)'])
    t.deepEqual(await tables.rows('SELECT a.now = now(), a.lot <> b.lot FROM clock a, clock b'), [
      '(t,t)',
    ])
    t.deepEqual(await (await Tables.build(events)).rows('TABLE accounts'), all)
    events.erase('ann')
    events.migrate(rule('other', 'DELETE FROM accounts'))
    t.deepEqual(
      await (await Tables.build(events)).rows('TABLE accounts'),
      all.filter((row) => !row.startsWith('(ann')),
    )
  },
)

test.serial(
  'a migration of an earlier release keeps its dense numbers and its NEW.*',
  async (t) => {
    const events = new Events()
    events.migrate(
      `CREATE TABLE tickets (n serial); ${rule('ticket', 'INSERT INTO tickets DEFAULT VALUES')}
     CREATE TABLE copy (p bigint, s text, v bigint, t text, at timestamptz, id text, data jsonb); ${rule('copy', 'INSERT INTO copy VALUES (NEW.*)')}`,
      {},
    )
    for (const type of ['ticket', 'copy', 'ticket']) events.add('a', type)

    const tables = await Tables.build(events)

    t.deepEqual(await tables.rows('TABLE tickets UNION ALL SELECT p * 10 FROM copy'), [
      '(1)',
      '(2)',
      '(20)',
    ])
  },
)

test.serial('a migration written for seven columns of events keeps its meaning', async (t) => {
  const failing = `CREATE TABLE visits (sid text, source text); CREATE TABLE archive (LIKE events);
    ALTER TABLE archive ADD source text;
    ${rule('visit', "INSERT INTO visits VALUES (NEW.stream, NEW.data->>'source')")}
    ${rule('copy', "INSERT INTO archive SELECT *, 'own' FROM events WHERE position = NEW.position")}
    CREATE VIEW joined AS SELECT source FROM visits JOIN events ON stream = sid AND type = 'visit'`
  const shadowed = `CREATE TABLE matches (n bigint);
    CREATE FUNCTION sent(source text) RETURNS SETOF events LANGUAGE sql
      AS $$ SELECT * FROM events WHERE data->>'source' = source $$;
    CREATE FUNCTION kind(source text) RETURNS text LANGUAGE plpgsql
      AS $$ BEGIN RETURN (SELECT e.type FROM public.events AS e WHERE data->>'source' = source); END $$;
    ${rule('match', "INSERT INTO matches SELECT count(*) FROM (SELECT 'web' AS source) v WHERE EXISTS (SELECT FROM events WHERE data->>'source' = source)")}`
  const events = new Events()
  events.add('a', 'visit', { source: 'web' })
  events.migrate(shadowed, {})
  events.migrate(failing)
  for (const type of ['copy', 'match']) events.add('a', type)

  const tables = await Tables.build(events)

  t.deepEqual(
    await tables.rows(
      `TABLE joined UNION ALL SELECT source FROM archive UNION ALL SELECT n::text FROM matches
       UNION ALL SELECT count(source)::text FROM events UNION ALL SELECT id || kind('web') FROM sent('web')`,
    ),
    ['(1)', '(5)', '(id-0visit)', '(own)', '(web)'],
  )
})

test.serial('the warning about a stopped table follows functions', async (t) => {
  const events = new Events()
  events.migrate(`CREATE TABLE stock (n int); ${rule('add', 'INSERT INTO stock VALUES (NEW.data::int)')}
    CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT sum(n) FROM stock';
    CREATE VIEW report AS SELECT total()`)
  events.add('a', 'add', 'many')

  const { warnings } = (await Tables.build(events)).database.progress

  t.deepEqual(warnings[0]?.relations, ['stock', 'total', 'report'])
})

test.serial('a migration is warned about what a rebuild cannot repeat', async (t) => {
  const events = new Events()
  events.migrate('CREATE TABLE old (n int)')
  const tables = await Tables.build(events)
  const expected = {
    'CREATE TABLE t (a text DEFAULT timeofday())': /^timeofday\(\)/,
    'CREATE TABLE t (a text DEFAULT current_user)': /^CURRENT_USER/,
    "CREATE TABLE t (a timestamptz DEFAULT 'now')": /^the time 'now'/,
    "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT pg_backend_pid()'": /^pg_backend_pid/,
    'CREATE VIEW v AS SELECT age(time) FROM events': /^age/,
    'ALTER TABLE old ADD id uuid DEFAULT gen_random_uuid()': /existing rows/,
    [`CREATE TABLE t (n smallserial); ${rule('t', 'INSERT INTO t DEFAULT VALUES')}`]:
      /t_n_seq counts rows/,
  }

  for (const [sql, warning] of Object.entries(expected))
    t.regex((await check(tables, sql)).join(), warning, sql)
  const harmless = `CREATE TABLE system (n serial, a text DEFAULT 'now()', "current_user" uuid DEFAULT gen_random_uuid()); -- timeofday()
    DROP FUNCTION IF EXISTS public.uuidv7(); ${rule('t', 'INSERT INTO system (a) VALUES (age(NEW.time, now()))')}`
  t.deepEqual(await check(tables, harmless), [])
})

for (const timing of ['', 'DEFERRABLE INITIALLY DEFERRED']) {
  test.serial(
    `an erasure parks what no longer applies, and a new failure stops its table ${timing}`,
    async (t) => {
      const events = new Events()
      events.migrate(`CREATE TABLE accounts (name text PRIMARY KEY); CREATE TABLE audit (n serial, at bigint); CREATE TABLE zoo (LIKE audit INCLUDING ALL);
      CREATE TABLE orders (id text, customer text REFERENCES accounts ${timing}); CREATE VIEW totals AS SELECT count(*) FROM orders;
      ${rule('open', 'INSERT INTO accounts VALUES (NEW.stream)')} ${rule('buy', `INSERT INTO orders VALUES (NEW.stream, NEW.data #>> '{}')`)}
      ${rule('buy', 'INSERT INTO audit (at) VALUES (NEW.position)', 'audit')} ${rule('buy', 'UPDATE zoo SET at = 1', 'zoo')}`)
      events.add('ann', 'open')
      events.add('bob', 'open')
      events.add('order-1', 'buy', 'ann')
      events.add('order-2', 'buy', 'bob')
      events.erase('ann')
      events.add('order-3', 'buy', 'bob')
      const tables = await Tables.build(events)

      t.deepEqual(await tables.rows('SELECT id FROM orders'), ['(order-2)', '(order-3)'])
      t.deepEqual(await tables.rows('TABLE audit'), ['(4,3)', '(5,4)', '(7,6)'])
      t.deepEqual(await tables.rows(parked), ['(orders,3,erasure)'])
      t.like(tables.database.progress, {
        failed: [],
        warnings: [{ relations: ['orders', 'totals'] }],
      })

      const position = events.add('order-4', 'buy', 'dee')
      events.add('dee', 'open')
      await tables.catchUp()
      t.like(tables.database.progress, { stopped: [{ table: 'orders', rule: 'buy', position }] })
    },
  )
}

test.serial(
  'a parked event stays parked in a rebuild and after an erasure; a better rule takes it',
  async (t) => {
    const events = new Events()
    events.migrate(
      `CREATE TABLE stock (n numeric); ${rule('put', `INSERT INTO stock VALUES ((NEW.data #>> '{}')::int)`)}`,
    )
    for (const n of [1, 2.5, 3, 4.5, 5]) events.add(`sku-${n}`, 'put', n)
    events.add('$schema', 'craton.parking', { projection: 'stock', position: 2 })
    // Two operators asked at once.
    events.add('$schema', 'craton.parking', { projection: 'stock', position: 2 })
    const expectRows = async (tables: Tables, ...rows: string[]): Promise<void> => {
      t.deepEqual(await tables.rows('TABLE stock'), rows)
      t.deepEqual(await tables.rows(parked), ['(stock,2,operator)'])
      t.like(tables.database.progress.stopped, [{ position: 4 }])
    }
    await expectRows(await Tables.build(events, 1), '(1)', '(3)')
    await expectRows(await Tables.build(events), '(1)', '(3)')
    events.erase('sku-1', [{ rule: 'put', position: 4 }])
    const tables = await Tables.build(events)
    await expectRows(tables, '(3)')

    events.migrate(rule('put', 'INSERT INTO stock VALUES (NEW.data::numeric)'))
    await tables.catchUp()

    t.deepEqual(await tables.rows('TABLE stock'), ['(2.5)', '(3)', '(4.5)', '(5)'])
    t.deepEqual(await tables.rows(parked), [])
    t.deepEqual(tables.database.progress.warnings, [])
  },
)

test.serial(
  'a table that goes on after a parking reads other projections as they were',
  async (t) => {
    const events = new Events()
    events.migrate(`CREATE TABLE price (n int); INSERT INTO price VALUES (1); CREATE TABLE sales (sum int);
    ${rule('price', 'UPDATE price SET n = NEW.data::int')} ${rule('sale', 'INSERT INTO sales SELECT n * NEW.data::int FROM price')}`)
    const position = events.add('a', 'sale', 'many')
    events.add('a', 'sale', 2)
    events.add('a', 'price', 10)
    events.add('a', 'sale', 3)
    events.add('$schema', 'craton.parking', { projection: 'sales', position })

    const tables = await Tables.build(events)

    t.deepEqual(await tables.rows('TABLE sales'), ['(2)', '(30)'])
    t.deepEqual(await tables.rows(parked), ['(sales,1,operator)'])
  },
)

test.serial(
  'a backfill runs in steps, and independent tables take new events meanwhile',
  async (t) => {
    const events = new Events()
    events.migrate(
      `CREATE TABLE one (n int PRIMARY KEY); ${rule('one', 'INSERT INTO one VALUES (NEW.position)')}`,
    )
    for (let n = 0; n < 1800; n += 1) events.add('a', n % 20 === 0 ? 'two' : 'other')
    const tables = await Tables.build(events)
    const counts = 'SELECT (SELECT count(*) FROM one), (SELECT count(*) FROM two)'

    events.migrate(
      `CREATE TABLE two (n int); CREATE VIEW seen AS TABLE two; ${rule('two', 'INSERT INTO two VALUES (1)')}`,
    )
    await tables.step()
    events.add('a', 'one')
    const last = events.add('a', 'two')
    t.like(await tables.step(), { position: last, backfilling: ['two', 'seen'] })
    t.deepEqual(await tables.rows(counts), ['(1,75)'])
    t.deepEqual((await tables.step()).backfilling, [])
    t.deepEqual(await tables.rows(counts), ['(1,91)'])

    const linked = events.migrate(
      `CREATE TABLE three (n int REFERENCES one); ${rule('one', 'INSERT INTO three VALUES (NEW.position)', 'three')}`,
    )
    await tables.step()
    events.add('a', 'one')
    t.like(await tables.step(), { position: linked, backfilling: ['three'] })
    await tables.catchUp()
    t.deepEqual(await tables.rows('SELECT count(*) FROM three'), ['(2)'])
  },
)

const linked = { sequences: 'position', links: 'constraints' }
const joined = (type: string): string =>
  rule('joined', `INSERT INTO people VALUES (NEW.stream, NEW.data::text::${type})`)

function openShop(key: string): Events {
  const events = new Events()
  events.migrate(`CREATE TABLE people (id text PRIMARY KEY, age int); CREATE TABLE orders (id text PRIMARY KEY, customer text ${key});
    ${joined('int')} ${rule('ordered', `INSERT INTO orders VALUES (NEW.stream, NEW.data->>0)`)}`)
  for (const name of ['ann', 'bob']) {
    events.add(name, 'joined', 30)
    events.add(`order-${name}`, 'ordered', [name])
  }
  return events
}

test.serial(
  'replacing a rule, or parking an event, backfills the tables that a foreign key links',
  async (t) => {
    const events = openShop('REFERENCES people')
    events.migrate('CREATE TABLE notes (about text REFERENCES orders)', linked)
    events.add('cy', 'joined', 2.5)
    events.add('order-cy', 'ordered', ['cy'])
    events.migrate(joined('numeric'), linked)
    const position = events.add('di', 'joined', 'old')
    events.add('ed', 'joined', 40)
    events.add('order-ed', 'ordered', ['ed'])
    events.add('$schema', 'craton.parking', {
      projection: 'people',
      position,
      links: 'constraints',
    })

    const tables = await Tables.build(events)

    t.deepEqual(await tables.rows('SELECT customer FROM orders'), [
      '(ann)',
      '(bob)',
      '(cy)',
      '(ed)',
    ])
    t.like(tables.database.progress, { failed: [], failedMigrations: [] })
    t.deepEqual(await tables.rows(parked), [`(people,${position},operator)`])
  },
)

test.serial(
  'an erasure parks the events that violate the constraint of a later migration',
  async (t) => {
    const events = openShop('')
    events.migrate(`ALTER TABLE orders ADD FOREIGN KEY (customer) REFERENCES people; CREATE TABLE refunds (id text);
    INSERT INTO refunds VALUES ('seed'); ${rule('refunded', 'INSERT INTO refunds VALUES (NEW.stream)')}`)
    events.add('order-bob', 'refunded')
    events.erase('ann')
    const { failedMigrations: ofEarlierRelease } = (await Tables.build(events)).database.progress
    events.erase('ann', [], 'constraints')

    const tables = await Tables.build(events)

    t.deepEqual(ofEarlierRelease, ['m5'])
    t.deepEqual(await tables.rows('TABLE refunds'), ['(order-bob)', '(seed)'])
    t.deepEqual(await tables.rows('SELECT customer FROM orders'), ['(bob)'])
    t.deepEqual(await tables.rows(parked), ['(orders,2,erasure)'])
  },
)

test.serial(
  'a migration that cannot be replayed warns every query until it is resolved',
  async (t) => {
    const events = openShop('')
    const name = `m${events.migrate(`CREATE TABLE kept AS TABLE orders; ALTER TABLE orders ADD FOREIGN KEY (customer) REFERENCES people`)}`
    events.erase('ann', [], 'constraints')

    const tables = await Tables.build(events)

    t.like(tables.database.progress, { failedMigrations: [name], warnings: [{ relations: null }] })
    events.migrate('CREATE TABLE kept AS TABLE orders', { name })
    await tables.catchUp()
    t.deepEqual(tables.database.progress.warnings, [])
  },
)

test.serial('an erasure can park thousands of events', async (t) => {
  const events = new Events()
  events.migrate(`CREATE TABLE t (n int); ${rule('t', 'INSERT INTO t VALUES (1 / NEW.data::int)')}`)
  for (let n = 0; n < 3000; n += 1) events.add('a', 't', 0)
  events.erase('b')

  t.deepEqual(
    await (await Tables.build(events)).rows('SELECT count(*) FROM craton.parked_events'),
    ['(3000)'],
  )
})

test.serial('queries and rules see the source, the attributes and binary data', async (t) => {
  const events = new Events()
  events.migrate(
    `CREATE TABLE seen (text text); ${rule('t', `INSERT INTO seen VALUES (concat(NEW.source, NEW.attributes->>'correlationid', length(NEW.binary_data)))`)}`,
  )
  events.add('a', 't', undefined, { source: '/billing', correlationid: 'c-1', data_base64: 'AQID' })
  events.add('a', 'u', undefined, { data_base64: 'no base64' })

  const tables = await Tables.build(events)

  t.deepEqual(await tables.rows('TABLE seen'), ['(/billingc-13)'])
  const rest = `SELECT attributes->>'data_base64', encode(binary_data, 'hex') FROM events WHERE stream = 'a'`
  t.deepEqual((await tables.rows(rest)).sort(), ['("no base64",)', '(,010203)'])
})

const amount = `(NEW.data->>'n')::int`
const sumBy = (key: string, table = 'a'): string =>
  `INSERT INTO ${table} VALUES (${key}, ${amount}) ON CONFLICT (k) DO UPDATE SET n = ${table}.n + excluded.n`
const perStream = rule('paid', sumBy('NEW.stream'))
/** The rules, and the tables that erasing ann fills again; null for a replay. */
const erasureCases: Record<string, [string, string[] | null]> = {
  'a row for each stream': [perStream + rule('swept', sumBy(`'all'`, 'b')), []],
  'a row for each event, without a key': [
    rule('paid', `INSERT INTO c VALUES (NEW.id, random() * 99)`),
    [],
  ],
  'equal rows without a key': [rule('paid', `INSERT INTO c VALUES ('same', 1)`), ['c']],
  'a total beside own rows': [perStream + rule('paid', sumBy(`'all'`, 'b'), 'total'), ['b']],
  'a row that kept another out': [
    rule('paid', `INSERT INTO a VALUES ('first', ${amount}) ON CONFLICT DO NOTHING`),
    ['a'],
  ],
  'a conditional update': [rule('paid', `${sumBy(`'least'`)} WHERE excluded.n < a.n`), ['a']],
  "an update by somebody else's event": [
    perStream + rule('swept', 'UPDATE a SET n = n * 2'),
    ['a'],
  ],
  'a rule that reads a table': [
    perStream + rule('swept', 'INSERT INTO b VALUES (NEW.id, (SELECT sum(n) FROM a))'),
    ['a', 'b'],
  ],
  'a rule that reads events': [
    rule('swept', 'INSERT INTO b VALUES (NEW.id, (SELECT count(*) FROM events))'),
    ['b'],
  ],
  'an event that no longer applies': [
    `CREATE TABLE d (k text REFERENCES a); ${perStream} ${rule('swept', `INSERT INTO d VALUES ('ann')`)}`,
    null,
  ],
  'rows from a migration': ['INSERT INTO c SELECT stream, 1 FROM events', null],
  'a function': [
    `CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT sum(n) FROM a'; ${perStream} ${rule('swept', 'INSERT INTO b VALUES (NEW.id, total())')}`,
    null,
  ],
}

for (const [name, [rules, refilled]] of Object.entries(erasureCases)) {
  test.serial(
    `an erasure does no more than it must, and gives the tables of a replay: ${name}`,
    async (t) => {
      const events = new Events()
      events.add('ann', 'paid', { n: 1 })
      events.migrate(
        `CREATE TABLE a (k text PRIMARY KEY, n int); CREATE TABLE b (LIKE a INCLUDING ALL); CREATE TABLE c (LIKE a); ${rules}`,
        { sequences: 'position', links: 'constraints' },
      )
      for (const [at, stream] of ['bob', 'ann', 'bank', 'cy', 'ann', 'bob'].entries())
        events.add(stream, stream === 'bank' ? 'swept' : 'paid', { n: at + 2 })
      const contentsOf = async (tables: Tables): Promise<string[][]> => {
        const found = [await tables.rows('TABLE events')]
        for (const table of ['a', 'b', 'c']) {
          const [id = ''] = await tables.rows(
            `SELECT id FROM craton.histories WHERE relation = '${table}'::regclass`,
          )
          found.push(
            await tables.rows(`TABLE ${table}`),
            await tables.rows(`SELECT "$position", "$sign", k, n FROM history.h${id.slice(1, -1)}`),
          )
        }
        return found
      }
      const tables = await Tables.build(events)
      t.deepEqual(tables.database.progress.warnings, [])

      events.erase('ann', [], 'constraints')

      t.deepEqual(await tables.erase(), refilled)
      if (refilled === null) return
      events.add('cy', 'paid', { n: 50 })
      await tables.catchUp()
      t.deepEqual(await contentsOf(tables), await contentsOf(await Tables.build(events)))
    },
  )
}

test.serial('a migration is warned of if its tables would not follow the events', async (t) => {
  const events = new Events()
  events.add('ann', 'sold')
  events.migrate(`CREATE TABLE sales (name text); ${rule('sold', 'INSERT INTO sales VALUES (NEW.stream)')}
    CREATE TABLE early (name text); INSERT INTO early SELECT stream FROM events;
    CREATE TABLE plain (name text); CREATE MATERIALIZED VIEW of_plain AS TABLE plain; CREATE VIEW all_sales AS TABLE sales`)
  const tables = await Tables.build(events)
  const fill = (table: string): string =>
    rule('sold', `INSERT INTO ${table} VALUES (NEW.stream)`, 'fill')
  const create = 'CREATE TABLE t (name text);'

  for (const [sql, expected] of [
    ['CREATE MATERIALIZED VIEW m AS TABLE all_sales', /^materialized view m keeps/],
    [fill('plain'), /^materialized view of_plain keeps/],
    [`${create} INSERT INTO t SELECT stream FROM events; ${fill('t')}`, /^table t .* twice/],
    [`${create} ${fill('t')} INSERT INTO t TABLE all_sales`, /^table t .* twice/],
    [`CREATE TABLE t AS SELECT stream FROM events; ${fill('t')}`, /^table t .* twice/],
    [fill('early'), /^table early .* twice/],
    ['SELECT stream INTO t FROM events', /^table t is a copy/],
    [`${create} INSERT INTO t VALUES ('Gepr\ufffdft')`, /U\+FFFD/],
    [`CREATE TABLE t AS SELECT stream FROM events WITH NO DATA; ${fill('t')}`, /^$/],
    [`${create} INSERT INTO t VALUES ('seed'); ${fill('t')}`, /^$/],
    ['CREATE MATERIALIZED VIEW m AS SELECT generate_series(1, 3)', /^$/],
    [`-- \ufffd\nCOMMENT ON TABLE sales IS '\ufffd'; DO $$ BEGIN /* \ufffd */ END $$`, /^$/],
  ] as const)
    t.regex((await check(tables, sql)).join('\n'), expected, sql)
})

test.serial(
  'an applied migration is known with other line ends, and no other change',
  async (t) => {
    const events = new Events()
    events.migrate('CREATE TABLE a (n int);\nCREATE TABLE b (n int);\n')
    const { database } = await Tables.build(events)
    const checkAgain = (sql: string): Promise<unknown> =>
      database.answer({ kind: 'check', name: 'm0', sql })

    t.like(await checkAgain('CREATE TABLE a (n int);\r\nCREATE TABLE b (n int);'), { known: true })
    await t.throwsAsync(checkAgain('CREATE TABLE a (n int);\n'), { code: 'already_exists' })
  },
)
