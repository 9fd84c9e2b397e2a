mkdir -p examples/inventory
ln -s "$ROOT/examples/inventory/dist" examples/inventory/
# A person types the first request after the processes have started.
curl() { command curl --silent --retry 60 --retry-delay 1 --retry-connrefused "$@"; }
prints '{"apples":6}' type_next
