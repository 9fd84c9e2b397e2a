head -c 1000 /dev/urandom >picture.png
cat >n1.toml <<TOML
cluster = "shop"
nodeId = "n1"
dataDir = "data/n1"
[members.n1]
listen = "127.0.0.1:26021"
clientListen = "127.0.0.1:26031"
TOML
clustor start --config n1.toml
start_node 3 --join 127.0.0.1:26021
clustor load "$ROOT/data/earthquakes.ndjson"
type_until 'log prove'
cmp picture.png copy.png
stop_nodes
PUBLISHED_ROOT=$(clustor log prove data/n1/default 42 | node -p 'JSON.parse(fs.readFileSync(0)).root')
type_next
clustor recover compare data/n1 data/n3
clustor recover force data/n1 --yes
clustor start --config n1.toml
