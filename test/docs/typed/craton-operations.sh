type_toml() { craton-server --config "$1" --data-dir data --validate; }
type_until 'craton-admin erase'
PATH=/usr/bin:$PATH
retry craton-admin cluster wait-healthy
craton-admin append customer-7 Registered
mkdir -p /var/backups/craton
craton-backup snapshot --data-dir /var/lib/craton --output /var/backups/craton/monday.tar.gz
prints 'keys removed: 1' type_next
