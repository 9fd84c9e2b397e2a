# bash scripts/release/private-system.sh DIRECTORY COMMAND…: runs a command, as root, in a system with a network, processes and a systemd of its
# own. What it writes to /etc, /usr and /var goes to DIRECTORY instead, so packages can be installed without changing the machine.
# File descriptor 9 is the machine's network, for what needs a registry: nsenter --net=/dev/fd/9 COMMAND.
set -eu

run_command() {
  group=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)
  group=$(mktemp --directory "$group/private-system-XXXXXX")
  chmod 755 "$group"
  trap power_off EXIT
  (
    echo 0 >"$group/cgroup.procs"
    exec setpriv --pdeathsig KILL unshare --cgroup --ipc --uts --net --pid --mount-proc --kill-child bash "$0" --boot "$1"
  ) &
  until init=$(pgrep --parent $! --exact systemd) && [[ -S /proc/$init/root/run/systemd/private ]]; do
    kill -0 $!
    sleep 0.1
  done
  inside systemctl start systemd-journald
  inside "${@:2}" 9</proc/self/ns/net
}

inside() (
  echo 0 >"$group/init.scope/cgroup.procs"
  exec nsenter --all --target "$init" env --chdir "$PWD" "$@"
)

power_off() {
  # This removes the directories that services have in /tmp.
  inside systemctl stop --quiet '*.service' || true
  disown $! || true
  kill -KILL $! || true
  while grep -q 'populated 1' "$group/cgroup.events"; do sleep 0.1; done
  find "$group" -depth -type d -delete
}

boot() {
  ip link set lo up
  for name in etc usr var; do
    mkdir -p "$1/$name" "$1/$name.work"
    mount -t overlay overlay -o "lowerdir=/$name,upperdir=$1/$name,workdir=$1/$name.work" "/$name"
  done
  protect_machine
  # None of the machine's services, mounts or clean-up jobs may start here. The rule that container images have against starting any goes too.
  rm -rf /etc/systemd/system/* /usr/lib/systemd/system/*.{wants,requires} /{etc,usr/lib}/systemd/system-generators /usr/sbin/policy-rc.d
  for unit in tmp.mount systemd-journald-audit.socket; do ln -s /dev/null /etc/systemd/system/$unit; done
  rm -rf /var/log/journal
  echo "127.0.0.1 localhost $HOSTNAME" >/etc/hosts
  exec env --ignore-environment container=other /usr/lib/systemd/systemd --unit=basic.target
}

# The kernel's settings, the console and the control groups of others are not for this systemd to change.
protect_machine() {
  mount -t tmpfs -o mode=755 tmpfs /run
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind -o ro /proc/sys /proc/sys
  mount -t sysfs -o ro sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  mkdir /run/dev
  mount -t tmpfs -o mode=755 tmpfs /run/dev
  cp -a /dev/{null,zero,full,random,urandom,tty,ptmx} /run/dev
  mount --move /run/dev /dev
}

if [[ $1 == --boot && $$ == 1 ]]; then boot "$2"; else run_command "$@"; fi
