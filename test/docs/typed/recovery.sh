install_sqlite
start_node 1 --backup-to backups
clustor sql create shop
clustor sql shop "CREATE TABLE orders (item TEXT); INSERT INTO orders VALUES ('tea')" --write
clustor backup create
# The page's time has whole seconds, and must follow that write.
sleep 1

# The rollback asks for a confirmation, so it needs a terminal.
export main
export -f clustor
type_sh() { SHELL=$BASH script --quiet --return --command "set -e; source ${1@Q}" /dev/null <<<shop; }
prints 'rolled shop back' type_next
prints tea clustor sql shop 'SELECT * FROM orders'
stop_nodes

CLUSTOR_DATA_DIR=data/n1 prints 'salvaged 1 row' type_next
grep -q tea salvaged.db
