// Checks a backup and counts its objects: node inspect-backup.mjs PLACE
import { openArchive, verifyBackup } from 'clustor/snapshot'

const place = process.argv[2] // the value of backupTo: a directory, or s3://bucket/prefix
const archive = await openArchive(place)

for (const { cluster, partition, lastIndex, damage } of await verifyBackup(place)) {
  const objects = await archive.list(`${cluster}/${partition}/`)
  console.log(`${partition}: ${objects.length} objects, ${damage ?? `intact up to ${lastIndex}`}`)
}
