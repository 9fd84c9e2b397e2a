import { runOnServer } from './on-server.js'

await runOnServer(() => import('./erasure-tables.test.js'))
