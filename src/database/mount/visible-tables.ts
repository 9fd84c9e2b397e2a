import { mayWrite } from '../../sqlite/driver/compiled-statement.js'
import { hidingEngineTables, splitScript } from '../statements/client-sql.js'

const namesCatalog = /sqlite_(master|schema|stat)|table_list/i
const startsWrite = /^\s*(INSERT|REPLACE|UPDATE|DELETE|CREATE)\b/i
const tableList = /^\s*PRAGMA\s+(main\.)?table_list\s*;?\s*$/i

/** Rewrites a query of the schema, so that programs that list, empty or count the tables find only their own. */
export function withoutEngineTables(sql: string): string {
  // A large INSERT would exhaust the heap as tokens.
  if (startsWrite.test(sql) || !namesCatalog.test(sql)) return sql
  const pragma = tableList.exec(sql)
  const filter = pragma?.[1] === undefined ? '' : " WHERE schema = 'main'"
  const [statement] = splitScript(
    pragma === null ? sql : `SELECT * FROM pragma_table_list${filter}`,
  )
  const isQuery =
    statement !== undefined &&
    /^(SELECT|WITH|VALUES)$/.test(statement.tokens[0]?.word ?? '') &&
    !mayWrite(statement)
  if (!isQuery) return sql
  const rewritten = hidingEngineTables(statement, true)
  return rewritten === statement.text ? sql : rewritten
}
