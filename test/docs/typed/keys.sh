type_until 'keys activate'
start_node 1 --keys-file keys.json
