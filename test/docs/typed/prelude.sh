# Types the blocks of a page, which lie in blocks/ in their order. The script of the page ($1) does what the prose between the blocks
# says. Network, mounts and processes are this shell's own, so the pages' ports and paths are free and nothing is left behind.
set -eu -o pipefail
shopt -s nullglob
ip link set lo up
export HOME=$PWD TMPDIR=$PWD CLUSTOR_SEGMENT_BYTES=1MiB
main=$ROOT/dist/src/cli/main.js
blocks=("$PWD"/blocks/*)
nodes=()
PATH=$PATH:$ROOT/node_modules/.bin
mkdir node_modules
ln -s "$ROOT" node_modules/clustor
ln -s "$ROOT/node_modules/@clustor" node_modules/
echo '{ "type": "module" }' >package.json

clustor() {
  case $* in
    *--validate* | *--help) node "$main" "$@" ;;
    start* | dev* | 'sql serve'*) keep_running node "$main" "$@" --json ;;
    *--watch | 'console --identity'*) interrupted node "$main" "$@" ;;
    # Exit code 3 of these two is a report, such as of a slow write on a busy machine.
    why* | status*) node "$main" "$@" || [[ $? == 3 ]] ;;
    *) node "$main" "$@" ;;
  esac
}

# A command that would keep its terminal runs in the background, and returns once it says that it is ready.
keep_running() {
  said=$(mktemp)
  "$@" >"$said" &
  nodes+=($!)
  until [[ -s $said ]]; do
    kill -0 $!
    sleep 0.1
  done
}

# Presses Ctrl-C once the command has printed something.
interrupted() {
  local nodes
  keep_running "$@"
  kill -INT $!
  wait $! || [[ $? == 130 ]]
  cat "$said"
}

fails() { ! "$@" 2>&1; }
retry() { until "$@"; do sleep 0.2; done; }

npx() { "$@"; }
sudo() { "$@"; }

# Pages that need root run in scripts/release/private-system.sh, which has a real systemd and lends the machine's network to a package manager.
online() { NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt nsenter --net=/dev/fd/9 "$@"; }

npm() {
  case $* in
    start) clustor dev ;;
    'run package:deb'*) node "$ROOT/scripts/release/package-deb.mjs" "${@:4}" --out "$PWD/artifacts" ;;
    install | test | 'run build') echo "not run here: npm $*" ;;
    *) command npm --prefix "$ROOT" "$@" ;;
  esac
}

copy_data() {
  mkdir data
  cp "$ROOT/data/earthquakes.ndjson" data
}

install_sqlite() {
  ln -s "$ROOT"/node_modules/{better-sqlite3,drizzle-orm} ~/node_modules/
}

# Prints the variables that the guides pass to Node.open, for a cluster of one node.
one_member() {
  echo "const nodeId = 'n1', dataDir = 'data'"
  echo "const members = { n1: { listen: '127.0.0.1:26021', clientListen: '127.0.0.1:26031' } }"
}

# start_node NUMBER [FLAG…]
start_node() {
  clustor start --cluster shop --node-id "n$1" --data-dir "data/n$1" \
    --listen "${host:-127.0.0.1}:2602$1" --client-listen "${host:-127.0.0.1}:2603$1" "${@:2}"
}

# start_standbys CONFIG runs an application on guestbook.db in the new directories n1, n2 and n3, on ports that no page uses.
# n1 is active. A copy writes "running" to its file `output` when it has started.
start_standbys() {
  local number join=()
  for number in 1 2 3; do
    mkdir "n$number"
    cp "$1" "n$number/clustor.toml"
    cat >"n$number/server.mjs" <<'JS'
import Database from 'better-sqlite3'
new Database('guestbook.db').exec('CREATE TABLE IF NOT EXISTS entries (text)')
console.log('running')
setInterval(() => {}, 1000)
JS
    env -C "n$number" "CLUSTOR_NODE_ID=n$number" CLUSTOR_ADMIN_LISTEN=none "${join[@]}" \
      "CLUSTOR_LISTEN=127.0.0.1:2606$number" "CLUSTOR_CLIENT_LISTEN=127.0.0.1:2607$number" \
      node --import clustor/register server.mjs &>"n$number/output" &
    retry grep -qs "is a standby\|^running" "n$number/output"
    retry grep -qx running n1/output
    join=(CLUSTOR_JOIN=127.0.0.1:26061)
  done
  for number in 1 2 3; do (cd "n$number" && clustor wait --ready); done
}

stop_nodes() {
  kill "${nodes[@]}"
  wait "${nodes[@]}"
  nodes=()
}

type_sh() { source "$1"; }

# A block whose first line names a file is saved as that file, for a later block to import. Any other is run.
type_js() {
  local file
  file=$(sed -n '1s|^// \([a-z-]*\.m\?js\)$|\1|p' "$1")
  cp "$1" "${file:-main.js}"
  if [[ -z $file ]]; then node main.js; fi
}

# Runs a command, and fails unless it prints a text.
prints() {
  "${@:2}" >~/printed
  cat ~/printed
  grep -qF -- "$1" ~/printed
}

# For any other language the script of the page defines type_LANGUAGE; without one the block fails.
type_next() {
  sed 's/^/$ /' "${blocks[0]}" >&2
  "type_${blocks[0]##*.}" "${blocks[0]}"
  blocks=("${blocks[@]:1}")
}

# Types the blocks before the one that holds a text.
type_until() {
  until grep -qF -- "$1" "${blocks[0]}"; do type_next; done
}

# A failure is reported with the last commands.
exec {BASH_XTRACEFD}>>journal
PS4=
set -x
if [[ -e $1 ]]; then source "$1"; else clustor dev; fi
while ((${#blocks[@]} > 0)); do type_next; done
