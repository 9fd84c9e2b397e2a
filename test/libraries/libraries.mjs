// The files share one cluster, so they run in one process.
import './client.mjs'
import './drizzle.mjs'
import './kysely.mjs'
import './prisma.mjs'
import './native-client.mjs'
import './guide.mjs'
import './faults.mjs'
