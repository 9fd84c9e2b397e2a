# bash scripts/private-system.sh DIRECTORY COMMAND…: runs a command, as root, with a network and processes of its own. What it writes to
# /etc, /usr and /var goes to DIRECTORY instead, so packages can be installed without changing the machine.
set -eu
if (($$ != 1)); then exec unshare --net --pid --mount-proc --kill-child bash "$0" "$@"; fi
ip link set lo up
for name in etc usr var; do
  mkdir -p "$1/$name" "$1/$name.work"
  mount -t overlay overlay -o "lowerdir=/$name,upperdir=$1/$name,workdir=$1/$name.work" "/$name"
done
# The scripts of a package must not reach the machine's systemd.
mount -t tmpfs tmpfs /run
echo '127.0.0.1 localhost' >/etc/hosts
exec "${@:2}"
