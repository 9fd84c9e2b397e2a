ln -s "$ROOT/deploy" deploy
as_admin() { clustor "$@" --identity admin; }
has() { [[ $(systemctl show --property "${1%=*}" clustor) == "$1" ]]; }
has_data() { retry prints hello as_admin get greeting; }

# systemctl opens its editor only on a terminal.
systemctl() {
  if [[ $1 == edit ]]; then script --quiet --return --command "systemctl $*" /dev/null; else command systemctl "$@"; fi
}

type_yaml() {
  cp "$1" prometheus.yml
  promtool check config prometheus.yml
}

type_until install.sh
clustor() { /usr/bin/clustor "$@"; }
# There is one machine here, so the package's own command writes a cluster of one node.
clustor init shop --hosts 127.0.0.1 --out alone
mv alone/{ca,n1} .
type_until 'npm install --global'
clustor security issue --ca ca --as admin/maria --out admin
retry as_admin put greeting hello
retry prints 127.0.0.1:26031 journalctl -u clustor
process=$(systemctl show --value --property MainPID clustor)
grep -P '^Seccomp:\t2' "/proc/$process/status"

systemctl reload clustor
retry prints 'no new certificates' journalctl -u clustor
has "MainPID=$process"

# The sandbox keeps the node from a directory that its user owns, until the unit names it.
install -d -o clustor /var/backups/clustor
echo CLUSTOR_BACKUP_TO=/var/backups/clustor >/etc/default/clustor
systemctl restart clustor
has_data
prints EROFS fails as_admin backup create
printf '[Service]\nReadWritePaths=/var/backups/clustor\n' >override.conf
SYSTEMD_EDITOR="cp $PWD/override.conf" systemctl edit clustor
systemctl restart clustor
has_data
as_admin backup create

# The package has the S3 client, so this gets as far as the network.
AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret AWS_REGION=us-east-1 \
  prints ECONNREFUSED fails clustor backup list 's3://backups?endpoint=http://127.0.0.1:9'

# A wrong configuration is reported once instead of being tried forever.
echo CLUSTOR_DURABILITY=hope >/etc/default/clustor
systemctl restart clustor
retry has ActiveState=failed
has NRestarts=0
rm /etc/default/clustor
dpkg -i artifacts/clustor_*.deb
systemctl start clustor
has_data

apt remove --yes clustor
has MainPID=0
apt purge --yes clustor
userdel clustor

# The registry supplies the dependencies. clustor is this checkout's tarball, with the addon that is compiled already.
tarball=$(command npm pack --ignore-scripts --silent "$ROOT")
tar -xf "$tarball"
install -D "$ROOT/build/Release/clustor.node" "package/prebuilds/linux-$(node -p process.arch)/clustor.glibc.node"
tar -czf "$tarball" package
npm() { online npm "$@"; }
type_next
type_sh "$(grep -l install.sh blocks/*)"
has_data
