copy_data
type_until defineMachine
prints 5 type_js "${blocks[0]}"
prints 10 type_next
type_until whileLeader
stop_nodes
cp "${blocks[0]}" counter.mjs
blocks=("${blocks[@]:1}")
for name in n1 n2 n3; do
  node counter.mjs $name >$name.log &
  nodes+=($!)
done
retry grep -q 'the total is' n3.log
kill -KILL "${nodes[@]}"
wait "${nodes[@]}" || true
nodes=()
npm start
prints 'hello again' type_next
prints '3 c' type_next
clustor keys create keys.json
prints true type_next
