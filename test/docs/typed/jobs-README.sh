mkdir -p examples/jobs
ln -s "$ROOT/examples/jobs/dist" examples/jobs/
[[ -e $ROOT/node_modules/better-sqlite3/build/Release/better_sqlite3.node ]] || npm run build:sqlite -- --quick
# A person types the first request after the processes have started.
curl() { command curl --silent --retry 60 --retry-delay 1 --retry-connrefused "$@"; }
type_next
