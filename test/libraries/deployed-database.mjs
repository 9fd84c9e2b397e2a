// The database of deployed-app.mjs, on the version of clustor in the checkout that `CHECKOUT` names.
import { DatabaseSync } from 'node:sqlite'

const { defineDatabase } = await import(`${process.env.CHECKOUT}/dist/lib/sqlite.js`)
const sql =
  'CREATE TABLE Item (id INTEGER PRIMARY KEY, request TEXT NOT NULL); CREATE INDEX requests ON Item (request)'

export const machines = {
  shop: defineDatabase({
    connect: (file) => new DatabaseSync(file),
    migrations: [{ name: 'schema', sql }],
  }),
}
