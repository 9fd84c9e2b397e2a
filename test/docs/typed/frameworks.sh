install_sqlite
cat >shop.js <<'JS'
import Database from 'better-sqlite3'
import { defineDatabase } from 'clustor/sqlite'
export const shop = defineDatabase({
  connect: (file) => new Database(file),
  migrations: [{ name: 'orders', sql: 'CREATE TABLE orders (item TEXT)' }],
  commands: { order: (db) => db.exec("INSERT INTO orders VALUES ('tea')") },
  queries: { count: (db) => db.prepare('SELECT count(*) FROM orders').pluck().get() },
})
JS

type_next
# A new query string runs the module again, as a hot reload does.
cat >reload.js <<'JS'
for (const version of [1, 2]) {
  const { database } = await import(`./db.js?${version}`)
  await (await database()).commands.order()
}
await (await globalThis.clustor).node.close()
JS
node reload.js

type_js() {
  cp "$1" main.js
  keep_running node main.js
}
type_next
prints 2 cat "$said"
