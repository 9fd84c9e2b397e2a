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
