import type { SqliteConnection } from './connection.js'

/** Sets a pragma that is on or off. @returns whether that has changed it. */
export function setSwitch(connection: SqliteConnection, name: string, isOn: boolean): boolean {
  const sql = name === 'case_sensitive_like' ? "SELECT 'a' NOT LIKE 'A'" : `PRAGMA ${name}`
  const [value] = Object.values(connection.prepare(sql).get() as object) as unknown[]
  if (Boolean(value) === isOn) return false
  connection.exec(`PRAGMA ${name} = ${Number(isOn)}`)
  return true
}
