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

mkdir standby
cd standby
type_next
start_standbys clustor.toml
cd n1
prints n1 type_next
retry grep -qx running ../n2/output
cd

clustor start --config clustor.toml
mkdir second
cd second
type_next
NODE_OPTIONS='--import clustor/register' prints 'start 3' node ../app.js
stop_nodes

type_next
prints tea type_next
