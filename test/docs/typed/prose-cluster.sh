# The commands about nodes and partitions that pages give in prose and tables.
prints Examples clustor --help
prints Examples clustor put --help
prints append clustor bench --help
clustor selftest
(($(ulimit -n) > 0))
node --max-old-space-size=256 "$main" --version

start_node 1 --admin-listen 127.0.0.1:26020
start_node 2 --join 127.0.0.1:26021
start_node 3 --join invitation &
retry clustor nodes add 127.0.0.1:26023
clustor wait --ready
prints n3 clustor members --partition default
prints /console clustor console
prints '3 of 3' clustor diagnostics export

printf 'first\nsecond\n' >lines.txt
clustor load lines.txt
prints second clustor scan lines.txt/ --values
prints '"index"' clustor tail --from 1 --limit 1
prints second clustor watch lines.txt/ --after 0 --limit 2
clustor elect scheduler here -- true
keep_running node "$main" elect scheduler here
prints here clustor leader scheduler --watch
kill "${nodes[-1]}"
unset 'nodes[-1]'
prints second clustor shell <<<'scan lines.txt/'
prints n1 clustor status --watch

clustor transfer n2
clustor partitions create orders
clustor put kept yes --partition orders
clustor partitions delete orders --yes
clustor partitions undelete orders
prints yes clustor get kept --partition orders
clustor upgrade next --to 0.1.0

kill -STOP "${nodes[1]}"
retry prints n2 clustor why n2
kill -9 "${nodes[1]}"
clustor put greeting hello
