# The commands about snapshots, backups and logs that pages give in prose and tables.
start_node 1 --backup-to backups
for number in 2 3; do start_node $number --backup-to backups --join 127.0.0.1:26021; done
clustor wait --ready
clustor put greeting hello
clustor snapshot create --partition default
clustor snapshot list
clustor snapshot verify
clustor log compact --partition default
clustor backup create --partition default
prints deleted clustor backup prune backups

clustor repair n2 --wait
prints n2 clustor repair --wait
clustor repair --forget

kill -9 "${nodes[2]}"
wait "${nodes[2]}" || unset 'nodes[2]'
rm -r data/n3
clustor backup restore backups --as rejoin --to data/n3
start_node 3 --backup-to backups --join 127.0.0.1:26021
retry prints hello clustor get greeting --local --endpoints 127.0.0.1:26033
clustor put last word
stop_nodes

log=data/n1/default
clustor log verify data/n1
prints entries clustor log stats data/n1
prints entry clustor log dump --from 1 $log
prints entry clustor log dump data/n1/default
clustor log salvage $log --out saved
prints 'only voter' clustor recover force data/n2/default --yes
clustor keys create keys.json
grep -rq word $log
clustor log reencrypt --allow-plain $log --keys keys.json
fails grep -rq word $log
clustor keys rotate keys.json
clustor log reencrypt $log --keys keys.json
chmod 644 keys.json
fails clustor log verify $log --keys keys.json
chmod 600 keys.json
clustor log verify $log --keys keys.json
