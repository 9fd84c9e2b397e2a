# The commands about certificates and keys that pages give in prose and tables.
issue_all() {
  clustor security issue --ca ca --as node/n1 --out n1
  clustor security issue --ca ca --as admin/maria --out maria
}
clustor security init-ca --cluster shop --out ca
issue_all
clustor keys create keys.json
cat >n1.toml <<TOML
cluster = "shop"
nodeId = "n1"
dataDir = "data/n1"
identity = "n1"
keysFile = "keys.json"
adminListen = "0.0.0.0:26020"
[members.n1]
listen = "127.0.0.1:26021"
clientListen = "127.0.0.1:26031"
TOML
clustor start --config n1.toml --validate
CLUSTOR_CONFIG=n1.toml clustor start --validate
clustor start --config n1.toml
export CLUSTOR_IDENTITY=maria
prints /console clustor console --identity maria

clustor keys rotate keys.json
clustor keys activate 2
clustor roles set web.example client
clustor roles remove web.example

clustor security issue --tenant north --ca ca --as client/till --out till
clustor put greeting hello --identity till
serial=$(clustor security status till --json | node -p 'JSON.parse(fs.readFileSync(0)).certificates[0].serial')
clustor security revoke "$serial"
prints revoked fails clustor get greeting --identity till

cp -r maria before
clustor security rotate --ca ca
issue_all
kill -HUP "${nodes[0]}"
prints hello clustor get greeting --identity before
clustor security rotate --ca ca --finish
issue_all
kill -HUP "${nodes[0]}"
prints hello clustor get greeting
retry fails clustor get greeting --identity before
prints ERR_CERTIFICATE fails clustor get greeting --identity before
