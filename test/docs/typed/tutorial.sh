# The first block was typed before this shell began, because it needs the registry. Only what it has installed is used.
rm -r node_modules
cd shop
clustor() { node_modules/.bin/clustor "$@"; }

# Each file is saved under the name in its first line.
type_js() { cp "$1" "$(head -1 "$1" | cut -d ' ' -f 2)"; }
type_sql() { type_js "$1"; }
trap 'tail n?.log >&2' EXIT
