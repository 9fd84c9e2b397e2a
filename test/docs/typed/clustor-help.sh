# The only block lists the examples of `clustor --help`. Each is struck off when it is typed, and none may be left.
untyped=${blocks[0]}
type_examples() { fails grep . "$untyped"; }

# example WORDS [RUNNER…] types the first remaining example that begins with `clustor WORDS`.
example() {
  local found
  found=$(grep -nEm1 "^clustor $1( |$)" "$untyped")
  sed -i "${found%%:*}d" "$untyped"
  echo "$ ${found#*:}"
  "${@:2}" bash -uc "exec ${found#*:}"
}

# Exit code 3 is a report, such as of a slow write on a busy machine.
reporting() { "$@" || [[ $? == 3 ]]; }
confirmed() { script --quiet --return --command "${*@Q}" /dev/null <<<shop; }
field() { node -p "JSON.parse(fs.readFileSync(0)).$1"; }

mkdir -p bin lib/clustor .local/share/bash-completion/completions .zfunc .config/fish/completions
printf '#!/bin/sh\nexec node "%s" "$@"\n' "$main" >bin/clustor
chmod +x bin/clustor
PATH=$PWD/bin:$PATH
mount --bind lib /var/lib

for shell in bash zsh fish; do example "completion $shell"; done
example selftest
example selftest
for _ in 1 2 3; do example init prints install.sh; done
example 'dev --once'
example 'dev --nodes' interrupted
rm -r data

# A newcomer's cluster.
install_sqlite
head -c 1000 /dev/urandom >picture.png
cp "$ROOT/data/earthquakes.ndjson" .
printf 'name,city\nAda,London\nGrace,New York\n' >people.csv
printf 'put user/1 Ada\nput apple red\n' >commands.txt
example dev keep_running
retry grep -q Ctrl-C "$said"
suggested=$(sed -n '/^Try/,/^$/s/^  //p' "$said")
for _ in 1 2 3; do example put; done
example get prints hello
example get
cmp picture.png copy.png
example shell prints hello <<<'get greeting'
example shell
example delete
example scan prints Ada
example scan prints apple
example scan prints 4
example put
example ttl prints left
example txn prints succeeded
example watch prints Ada interrupted
LEASE=$(example 'lease grant' | tail -1)
export LEASE
example 'lease renew'
example 'lease renew' interrupted
example 'lease show' prints left
example 'lease revoke' prints revoked
for _ in 1 2; do example lock; done
example elect
example leader interrupted
example load
example load
example tail interrupted >/dev/null
for _ in 1 2; do example tail prints '"index"' >/dev/null; done
example status prints leader reporting
example status interrupted
example console prints /console
example wait
# The commands that `clustor dev` suggests must work outside a checkout too.
prints tea reporting bash -ec "$suggested"
stop_nodes

# A cluster with certificates, on the addresses of five machines.
configure() {
  ip address add "10.0.0.$1" dev lo
  cat >"n$1.toml" <<TOML
cluster = "shop"
nodeId = "n$1"
dataDir = "data/n$1"
identity = "n$1-identity"
listen = "10.0.0.$1:26021"
clientListen = "10.0.0.$1:26031"
adminListen = "10.0.0.$1:26020"
TOML
}
join() {
  configure "$1"
  clustor security issue --ca ca --as "node/n$1" --host "10.0.0.$1" --out "n$1-identity"
  clustor start --config "n$1.toml" --identity "n$1-identity" --join "${2:-10.0.0.1:26021}"
}
example 'security init-ca'
for _ in 1 2 3 4; do example 'security issue'; done
example 'security status' prints node/n1
configure 1
example 'start --config n1.toml --validate'
example start keep_running
example wait
example console prints /console interrupted
export CLUSTOR_IDENTITY=me CLUSTOR_ENDPOINTS=10.0.0.1:26031,10.0.0.2:26031,10.0.0.3:26031
join 2
join 3
clustor wait --ready
example status prints '"n1"' reporting
# Only a full segment is sealed, and so has a root to prove an entry against.
for copy in 1 2; do clustor load earthquakes.ndjson --prefix "$copy/"; done
example 'partitions create'
example 'partitions list' prints orders
for _ in 1 2; do example members prints n3; done
for _ in 1 2; do example transfer prints n2; done
for _ in 1 2 3; do example why reporting; done
example 'nodes drain'
example 'nodes resume'
example 'roles set'
example 'roles list' prints spiffe://mesh
example 'roles remove'
for _ in 1 2; do example 'override set'; done
example 'override list' prints 'slow link'
example 'override clear'
example 'upgrade status' prints n3
example 'upgrade next'
example 'upgrade next'
example 'upgrade finalize'
example diagnostics prints '3 of 3'
SERIAL=$(clustor security status till-identity --json | field 'certificates[0].serial')
export SERIAL
for _ in 1 2; do example 'security revoke'; done
prints revoked fails clustor get greeting --identity till-identity
mount --bind data/n1 /var/lib/clustor
for _ in 1 2; do CLUSTOR_CONFIG=n1.toml example 'audit list' prints maria; done
CLUSTOR_CONFIG=n1.toml example 'audit verify'

# Offline tools work on copies, so that the cluster can go on afterwards.
stop_nodes
mkdir offline
cp -r data offline
for number in 1 2 3; do
  node "$main" start --config "n$number.toml" --identity "n$number-identity" &
  nodes+=($!)
done
cd offline
example 'log verify'
example 'log stats' prints entries
example 'log dump' prints entry
example 'log prove'
PUBLISHED_ROOT=$(field root <proof.json) example 'log prove' prints proven
example 'log salvage'
example 'recover compare' prints 'most advanced'
example 'recover force' prints 'only voter' confirmed
example 'recover set-aside' prints damaged-
# No partition here has a single replica; test/operations/safety-recovery puts one back.
example 'recover put-back' fails
cd

clustor wait --ready
example 'snapshot create'
example 'snapshot list' prints 10.0.0.3
example 'snapshot verify' prints intact
example 'log compact'
example rebuild prints 'nothing was changed'
example rebuild prints 'continues with the state of n1'
for _ in 1 2 3; do example repair; done
join 4 invitation &
example 'nodes add' retry
example 'partitions move'
example 'partitions freeze'
example 'partitions thaw'
example 'partitions delete'
example 'partitions undelete'
example 'partitions mark-tenant'
example rebalance prints leaders
example rebalance prints leaders
example 'nodes replace'
kill -9 "${nodes[0]}"
join 5 10.0.0.2:26021
example 'partitions create'
example 'nodes remove'
kill -9 "${nodes[2]}"
example 'nodes list' prints n5
for _ in 1 2; do example 'security rotate'; done
unset CLUSTOR_IDENTITY CLUSTOR_ENDPOINTS
nodes=()

# An encrypted node with a backup.
mkdir encrypted
cd encrypted
example 'keys create'
CLUSTOR_KEYS_FILE=keys.json CLUSTOR_BACKUP_TO=backups example start keep_running
clustor put greeting hello
example 'keys rotate'
for _ in 1 2; do example 'keys activate' prints 'epoch 2'; done
example 'keys status' prints n1
example 'backup create'
example 'backup list' prints shop
example 'backup verify'
example 'backup prune' prints 'would delete'
BEFORE_DEPLOYMENT=$(date --utc +%FT%T.%3NZ) example 'backup restore' prints 'restored default'
BEFORE_DEPLOYMENT=$(date --utc +%FT%T.%3NZ) example 'backup rollback' prints 'rolled default back'
stop_nodes
example 'log reencrypt'
example 'log verify'

# A program with a database, and a SQLite file to import.
mkdir ~/database
cd ~/database
{ one_member; cat; } >shop.js <<'JS'
import Database from 'better-sqlite3'
import { Node } from 'clustor'
import { defineDatabase } from 'clustor/sqlite'
const sql = 'CREATE TABLE orders (item TEXT)'
new Database('shop.db').exec(`${sql}; INSERT INTO orders VALUES ('tea')`).close()
const shop = defineDatabase({ connect: (path) => new Database(path), migrations: [{ name: '0000_init', sql }], commands: {} })
const node = await Node.open({ cluster: 'shop', nodeId, dataDir, members, machines: { shop } })
process.once('SIGTERM', () => node.close())
await node.ready()
console.log('ready')
JS
keep_running node shop.js
example 'sql import'
example 'sql run' prints tea
example 'sql export'
grep -q tea copy.db
example 'sql vacuum'
example 'sql serve' interrupted
stop_nodes
CLUSTOR_DATA_DIR=data example 'sql salvage'
grep -q tea salvaged.db
clustor dev
example 'sql create'
stop_nodes

# An application with standbys.
mkdir ~/standby
cd ~/standby
printf 'standby = true\n[mounts.guestbook]\npath = "guestbook.db"\n' >clustor.toml
start_standbys clustor.toml
cd n1
example handover
retry grep -qx running ../n2/output
