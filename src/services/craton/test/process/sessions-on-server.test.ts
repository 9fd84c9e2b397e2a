import { runOnServer } from './on-server.js'

await runOnServer(() => import('./sessions.test.js'))
