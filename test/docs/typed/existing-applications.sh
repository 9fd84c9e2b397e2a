install_sqlite
cat >app.js <<'JS'
import Database from 'better-sqlite3'
const db = new Database('app.db')
db.exec('CREATE TABLE IF NOT EXISTS starts (at); INSERT INTO starts VALUES (unixepoch())')
console.log('start', db.prepare('SELECT count(*) FROM starts').pluck().get())
JS
node app.js

type_toml() { cp "$1" clustor.toml; }
type_next
prints 'start 2' type_next
clustor sql export shop copy.db

source "$ROOT/test/docs/typed/three-machines.sh"
cat >server.js <<'JS'
import { createServer } from 'node:http'
import Database from 'better-sqlite3'
const db = new Database('app.db')
createServer(({ method }, response) => {
  if (method === 'POST') db.exec('INSERT INTO starts VALUES (unixepoch())')
  response.end(`rows ${db.prepare('SELECT count(*) FROM starts').pluck().get()}`)
}).listen(3000)
JS
page() { curl --silent --fail "$@" localhost; }
install=${blocks[1]} start=${blocks[3]} check=${blocks[4]}
install_folders() {
  new_machines
  for n in n1 n2 n3; do
    cp server.js "$machines/$n/app/app.js"
    cp -r "shop-nodes/$n" "$machines/$n/home"
    on "$n" "$install"
  done
}
start_cluster() {
  for n in n1 n2 n3; do on "$n" "$start"; done
  for n in n3 n2 n1; do on "$n" "$check"; done
}

type_next
install_folders
cp copy.db "$machines/n1/app/app.db"
on n1 "${blocks[1]}"
start_cluster
haproxy -db -f shop-nodes/haproxy.cfg &
retry prints 'rows 2' page
# HAProxy takes every server for healthy until its first checks.
retry prints 'rows 3' page --request POST
prints 'application: active on' on n2 <(echo clustor status --partition shop)
blocks=("${blocks[@]:4}")

type_next
install_folders
on n1 "${blocks[0]}"
blocks=("${blocks[@]:1}")
start_cluster
retry prints 'rows 3' page
new_machines

type_next
prints tea type_next
