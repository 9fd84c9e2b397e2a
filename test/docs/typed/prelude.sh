# Types the shell blocks of a page, which lie in blocks/ in their order. The script of the page ($1) does what the prose between the blocks
# says. Network, mounts and processes are this shell's own, so the pages' ports and paths are free and nothing is left behind.
set -eu -o pipefail
shopt -s nullglob
ip link set lo up
export HOME=$PWD TMPDIR=$PWD CLUSTOR_SEGMENT_BYTES=1MiB
main=$ROOT/dist/src/cli/main.js
blocks=("$PWD"/blocks/*)
nodes=()

# A command that would keep its terminal runs in the background, and returns once it says that it is ready.
clustor() {
  if [[ $1 != start && $1 != dev || $* == *--validate* ]]; then
    # Exit code 3 of these two is a report, such as of a slow write on a busy machine.
    node "$main" "$@" || [[ $? == 3 && $1 =~ ^(why|status)$ ]]
    return
  fi
  local said
  said=$(mktemp)
  node "$main" "$@" --json >"$said" &
  nodes+=($!)
  until [[ -s $said ]]; do
    kill -0 $!
    sleep 0.1
  done
}

npx() { "$@"; }

# start_node NUMBER [FLAG…]
start_node() {
  clustor start --cluster shop --node-id "n$1" --data-dir "data/n$1" \
    --listen "${host:-127.0.0.1}:2602$1" --client-listen "${host:-127.0.0.1}:2603$1" "${@:2}"
}

stop_nodes() {
  kill "${nodes[@]}"
  wait "${nodes[@]}"
  nodes=()
}

type_next() {
  sed 's/^/$ /' "${blocks[0]}"
  source "${blocks[0]}"
  blocks=("${blocks[@]:1}")
}

# Types the blocks before the one that holds a text.
type_until() {
  until grep -qF -- "$1" "${blocks[0]}"; do type_next; done
}

# leave_out TEXT REASON
leave_out() {
  type_until "$1"
  echo "not typed: $1: $2"
  blocks=("${blocks[@]:1}")
}

if [[ -e $1 ]]; then source "$1"; else clustor dev; fi
while ((${#blocks[@]} > 0)); do type_next; done
