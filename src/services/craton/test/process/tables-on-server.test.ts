import { runOnServer } from './on-server.js'

await runOnServer(() => import('./tables.test.js'))
