mkdir mnt
mount --bind mnt /mnt
start_node 1 --backup-to /mnt/backup/shop
clustor put release good
type_until 'backup rollback'
BEFORE_DEPLOYMENT=$(date --utc +%FT%T.%3NZ)
clustor put release bad
clustor backup create
type_next
[[ $(clustor get release) == good ]]
clustor put release bad
clustor backup create
stop_nodes
type_next
start_node 1
[[ $(clustor get release) == good ]]
