// One interface to the drivers of `otherDrivers`, for the programs of other-drivers.mjs.
import { createRequire } from 'node:module'
import { promisify } from 'node:util'

const require = createRequire(import.meta.url)

/** @returns a function that runs one statement, and resolves with its rows. */
export function connect(driver, file, busyTimeoutMs = 0) {
  if (driver === 'libsql') {
    const connection = new (require(driver))(file, { timeout: busyTimeoutMs })
    return async (sql) => {
      if (/^(SELECT|PRAGMA)/.test(sql)) return connection.prepare(sql).all()
      connection.exec(sql)
      return []
    }
  }
  const connection = new (require(driver).Database)(file)
  connection.configure('busyTimeout', busyTimeoutMs)
  return promisify(connection.all).bind(connection)
}
