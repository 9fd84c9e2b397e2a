import type { Replica } from '../../replica/replica.js'
import type { SqlServices } from '../partitions/client-service.js'
import { SqlService } from './sql-service.js'
import { StatementService } from './statement-service.js'

/** Makes the services of one replica. */
export function sqlServicesOf(replica: Replica): SqlServices {
  return { sql: new SqlService(replica), statements: new StatementService(replica) }
}
