# The text of `clustor dev` is kept, because the page tells the reader to use it.
npm() {
  case $* in
    start) keep_running node "$main" dev ;;
    *) echo "not run here: npm $*" ;;
  esac
}

type_until 'bench fsync'
retry grep -q Ctrl-C "$said"
started=$said

# A few writes show that the command works.
sed -i 's/$/ --operations 5 --rounds 1/' "${blocks[0]}"
prints Verdict type_next

grep -qF "$(grep -o 'sql shop "CREATE.*' "${blocks[0]}")" "$started"
prints leader type_next
leader=$(awk '/ leader / && $1 ~ /^n[0-9]$/ { print $1 }' ~/printed)
kill_leader=$(grep "kill -9 .* # $leader$" "$started")
eval "$kill_leader"
prints tea type_next

# The application has a folder of its own, and a node beside those of `npm start`.
type_toml() (
  mkdir -p application/node_modules
  cd application
  ln -s "$(dirname "$(realpath "$main")")/../../.." node_modules/clustor
  { echo 'listen = "127.0.0.1:26050"'; echo 'clientListen = "127.0.0.1:26051"'; cat "$1"; } >clustor.toml
  cat >app.js <<'JS'
import { DatabaseSync } from 'node:sqlite'
new DatabaseSync('app.db').exec("CREATE TABLE orders (item TEXT); INSERT INTO orders VALUES ('scone')")
JS
  node --import clustor/register app.js
  [[ -d clustor-data/shop ]]
)
type_next
