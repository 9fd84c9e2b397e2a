host=10.0.0.1
ip address add $host/32 dev lo
cat >n1.toml <<TOML
cluster = "shop"
nodeId = "n1"
dataDir = "data/n1"
[members.n1]
listen = "$host:26021"
clientListen = "$host:26031"
TOML
type_until 'roles set'
clustor security issue --ca ca --as node/n3 --out n3-identity
start_node 3 --join $host:26021 --identity n3-identity
export CLUSTOR_CONFIG=n1.toml
