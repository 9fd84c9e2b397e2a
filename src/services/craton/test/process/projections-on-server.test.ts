import { runOnServer } from './on-server.js'

await runOnServer(() => import('../sql/projections.test.js'))
