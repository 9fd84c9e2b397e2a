# The commands in craton's prose that neither a block nor an example of its help types.
printf '127.0.0.1 localhost node1\n127.0.0.2 node2\n127.0.0.3 node3\n' >hosts
mount --bind hosts /etc/hosts
mkdir lib
mount --bind lib /var/lib
prints --cluster-peers craton-server --help
CRATON_STORAGE_DATA_DIR=/var/lib/craton prints 'is valid' craton-server --validate

craton-server() { keep_running env craton-server "$@"; }
craton-server --data-dir /var/lib/craton
craton-admin tenant create --id 123 --name shop
prints '"commit_index"' craton-admin status --json
craton-admin projection status --tenant 1
prints refused fails craton-admin cluster ping --peers node1:7001,node2:7001,node3:7001
stop_nodes
prints 'OK: ' craton-admin verify --data-dir /var/lib/craton
craton-server --log-level debug --data-dir /var/lib/craton
prints shop craton-admin tenant list
