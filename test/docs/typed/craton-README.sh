copy_data
craton-server() { keep_running env craton-server "$@"; }
# A subscription never ends by itself.
curl() { command curl --silent --fail-with-body --max-time 5 "$@" || [[ $? == 28 && $* == *event-stream* ]]; }
type_sql() { cp "$1" 001_quakes.sql; }
type_next
prints '22km NNE of Hualian' type_next
prints '"firstBad"' eval '! type_sh "${blocks[0]}"'
blocks=("${blocks[@]:1}")
prints 'data: ' type_next
prints Paid type_next
type_next
prints 853 type_next
stop_nodes
source "$ROOT/test/docs/typed/with-postgres.sh"
sudo() { as_superuser "${@:3}"; }
type_console() { source <(sed 's/^\$ //' "$1"); }
type_next
retry prints 1707 psql -h localhost -p 5433 default -c "SELECT count(*) FROM events WHERE type = 'Quake'"
prints craton_ as_superuser psql --list
