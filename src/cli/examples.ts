import type { Command } from 'commander'
import { addExamples as addToHelp } from '../toolkit/run-program.js'

/** What people type, by command; `--help` shows it. test/process/help.test.ts runs each line. */
export const examples: Readonly<Record<string, readonly string[]>> = {
  dev: ['clustor dev', 'clustor dev --once', 'clustor dev --nodes 5 --data data'],
  init: [
    'clustor init shop --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --out plain',
    'clustor init shop --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --out embedded --main server.js --keys',
    'clustor init shop --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --out mounted --main app.js --mount app.db --standby',
  ],
  start: [
    'clustor start --config n1.toml',
    'clustor start --config n1.toml --validate',
    'clustor start --cluster shop --node-id n1 --data-dir data/n1 --members n1=127.0.0.1:26021/127.0.0.1:26031',
  ],
  put: [
    'clustor put greeting hello',
    'clustor put owner maria --if-version 0',
    'clustor put picture - < picture.png',
    'clustor put session/7 maria --ttl 30s',
  ],
  get: ['clustor get greeting', 'clustor get picture --raw > copy.png'],
  delete: ['clustor delete greeting'],
  scan: [
    'clustor scan user/ --limit 10',
    'clustor scan --from a --to b --keys',
    'clustor scan --count',
  ],
  txn: [`clustor txn '{"if":[{"key":"a","exists":false}],"then":[{"put":"a","value":"1"}]}'`],
  watch: ['clustor watch user/ --list'],
  'lease grant': ['clustor lease grant 30s'],
  'lease renew': ['clustor lease renew "$LEASE"', 'clustor lease renew "$LEASE" --keep-alive'],
  'lease show': ['clustor lease show "$LEASE"'],
  'lease revoke': ['clustor lease revoke "$LEASE"'],
  ttl: ['clustor ttl session/7'],
  lock: ['clustor lock deploy -- sleep 1', 'clustor lock report --try -- date'],
  elect: ['clustor elect scheduler 10.0.0.7:8080 -- sleep 1'],
  leader: ['clustor leader scheduler --watch'],
  load: [
    'clustor load earthquakes.ndjson --prefix quakes/',
    'clustor load people.csv --on-error continue',
  ],
  tail: ['clustor tail', 'clustor tail --from 1 --limit 100', 'clustor tail --idle 2s'],
  status: [
    'clustor status',
    'clustor status --watch',
    'clustor status --endpoints 10.0.0.1:26031 --json',
  ],
  'nodes list': ['clustor nodes list'],
  'nodes add': ['clustor nodes add 10.0.0.4:26021'],
  'nodes remove': ['clustor nodes remove n3'],
  'nodes replace': ['clustor nodes replace n1 n4'],
  'nodes drain': ['clustor nodes drain n2'],
  'nodes resume': ['clustor nodes resume n2'],
  members: ['clustor members', 'clustor members --partition orders'],
  handover: ['clustor handover n2'],
  transfer: ['clustor transfer n2', 'clustor transfer n2 --partition orders'],
  rebalance: ['clustor rebalance --dry-run', 'clustor rebalance'],
  'partitions list': ['clustor partitions list'],
  'partitions create': [
    'clustor partitions create orders',
    'clustor partitions create settings --replicas all',
  ],
  'partitions move': ['clustor partitions move orders n1 n4'],
  'partitions freeze': ['clustor partitions freeze orders'],
  'partitions thaw': ['clustor partitions thaw orders'],
  'partitions mark-tenant': ['clustor partitions mark-tenant orders'],
  'partitions undelete': ['clustor partitions undelete orders'],
  'partitions delete': ['clustor partitions delete orders --yes'],
  'override set': [
    'clustor override set logLevel warn --for 1h --reason "noisy import"',
    'clustor override set snapshotBytesPerSecondMax 8MiB --node n1 --for 30m --reason "slow link"',
  ],
  'override list': ['clustor override list'],
  'override clear': ['clustor override clear logLevel'],
  'upgrade status': ['clustor upgrade status'],
  'upgrade next': ['clustor upgrade next', 'clustor upgrade next --to 0.1.0'],
  'upgrade finalize': ['clustor upgrade finalize'],
  selftest: ['clustor selftest', 'clustor selftest --out artifacts'],
  wait: ['clustor wait --ready', 'clustor wait --ready --data-dir data/n1 --timeout 2min'],
  why: ['clustor why', 'clustor why n2', 'clustor why orders'],
  console: ['clustor console', 'clustor console --endpoints 10.0.0.1:26031 --identity me'],
  shell: ['clustor shell', 'clustor shell < commands.txt'],
  'snapshot create': ['clustor snapshot create'],
  'snapshot list': ['clustor snapshot list'],
  'snapshot verify': ['clustor snapshot verify'],
  'sql run': ['clustor sql run shop "SELECT * FROM orders LIMIT 5" --csv'],
  'sql create': ['clustor sql create shop --client-writes'],
  'sql serve': ['clustor sql serve shop --listen 127.0.0.1:8080'],
  'sql import': ['clustor sql import shop shop.db --baseline 0000_init'],
  'sql export': ['clustor sql export shop copy.db'],
  'sql salvage': ['clustor sql salvage shop salvaged.db'],
  'sql vacuum': ['clustor sql vacuum shop'],
  rebuild: ['clustor rebuild', 'clustor rebuild --partition default --source n1'],
  repair: ['clustor repair', 'clustor repair n3 --wait', 'clustor repair --forget'],
  'backup create': ['clustor backup create'],
  'backup list': ['clustor backup list backups'],
  'backup verify': ['clustor backup verify backups --keys keys.json'],
  'backup prune': ['clustor backup prune backups --keys keys.json --keep 30d --dry-run'],
  'backup restore': [
    'clustor backup restore backups --keys keys.json --to data/new --at "$BEFORE_DEPLOYMENT"',
  ],
  'backup rollback': [
    'clustor backup rollback --partition default --at "$BEFORE_DEPLOYMENT" --yes',
  ],
  'log compact': ['clustor log compact'],
  'log verify': [
    'clustor log verify data/n1',
    'clustor log verify data/n1/default --keys keys.json',
  ],
  'log stats': ['clustor log stats data/n1'],
  'log dump': ['clustor log dump data/n1/default --type entry --from 40 --limit 10'],
  'log prove': [
    'clustor log prove data/n1/default 42 > proof.json',
    'clustor log prove --verify proof.json --root "$PUBLISHED_ROOT"',
  ],
  'log salvage': ['clustor log salvage data/n1/default --out saved --export saved.ndjson'],
  'log reencrypt': ['clustor log reencrypt data/n1/default --keys keys.json'],
  'recover compare': ['clustor recover compare data/n1 data/n3'],
  'recover force': ['clustor recover force data/n1'],
  'recover set-aside': ['clustor recover set-aside data/n3'],
  'recover put-back': ['clustor recover put-back data/n3/damaged-1784000000000/orders'],
  'keys create': ['clustor keys create keys.json'],
  'keys status': ['clustor keys status'],
  'keys activate': ['clustor keys activate', 'clustor keys activate 2 --timeout 5min'],
  'keys rotate': ['clustor keys rotate keys.json'],
  'security init-ca': ['clustor security init-ca --cluster shop --out ca'],
  'security issue': [
    'clustor security issue --ca ca --as node/n1 --host 10.0.0.1 --out n1-identity',
    'clustor security issue --ca ca --as client/till --out till-identity',
    'clustor security issue --ca ca --as admin/maria --out me',
    'clustor security issue --ca ca --as operator/maria --break-glass SnapshotOverride --ticket https://tickets.example/7 --out glass',
  ],
  'roles list': ['clustor roles list'],
  'roles set': ['clustor roles set spiffe://mesh/ns/shop/sa/web client'],
  'roles remove': ['clustor roles remove spiffe://mesh/ns/shop/sa/web'],
  'diagnostics export': ['clustor diagnostics export --out shop.json'],
  'audit list': ['clustor audit list', 'clustor audit list --data-dir /var/lib/clustor --json'],
  'audit verify': ['clustor audit verify'],
  'security status': ['clustor security status n1-identity ca'],
  'security revoke': [
    'clustor security revoke "$SERIAL"',
    'clustor security revoke "$SERIAL" --ca ca',
  ],
  'security rotate': [
    'clustor security rotate --ca ca',
    'clustor security rotate --ca ca --finish',
  ],
  'bench fsync': [
    'clustor bench fsync --dir /var/tmp',
    'clustor bench fsync --seconds 60 --html disk.html',
  ],
  'bench append': [
    'clustor bench append',
    'clustor bench append --against better-sqlite3,lmdb --html report.html',
  ],
  'bench read': ['clustor bench read --against all'],
  'bench sql': ['clustor bench sql --against postgres'],
  'bench snapshot': ['clustor bench snapshot'],
  'bench disk': ['clustor bench disk --bytes 1GiB --snapshot-log-bytes 64MiB'],
  'bench overload': ['clustor bench overload --payload 16KiB'],
  'bench partitions': ['clustor bench partitions --count 100'],
  'bench cluster': ['clustor bench cluster --clients 1,64', 'clustor bench cluster --against etcd'],
  completion: [
    'clustor completion bash > ~/.local/share/bash-completion/completions/clustor',
    'clustor completion zsh > ~/.zfunc/_clustor',
    'clustor completion fish > ~/.config/fish/completions/clustor.fish',
  ],
}

/** Shows the examples of a command, and of those below it, at the end of their help. */
export function addExamples(program: Command): void {
  addToHelp(program, (names) => {
    const path = names.split(' ').slice(1)
    return examples[path.join(' ')] ?? examplesOfGroup(path)
  })
}

const firstSteps = ['dev', 'put', 'get', 'status', 'why']

/** A group shows the first example of each of its commands; the program itself those that a newcomer needs. */
function examplesOfGroup(path: readonly string[]): string[] {
  const below = Object.keys(examples).filter((name) => name.startsWith(`${path.join(' ')} `))
  return (path.length === 0 ? firstSteps : below).flatMap((name) => examples[name]?.[0] ?? [])
}
