# Three machines at 10.0.0.1 to 10.0.0.3, in one private system. Each has its own /etc/clustor, /var/lib/clustor and /srv/shop,
# and its own copy of the unit that it has installed. They share /mnt/backup.
machines=/var/machines
trap 'journalctl --unit "clustor-n*" --lines 30 --output cat >&2' EXIT
for number in 1 2 3; do ip address add "10.0.0.$number" dev lo; done
mount -t tmpfs -o mode=755 tmpfs /srv
mount -t tmpfs -o mode=755 tmpfs /mnt
mkdir -p /etc/clustor /var/lib/clustor /srv/{shop,clustor} /mnt/backup
# The service's user may be unable to reach the checkout and the test's Node.js where they are.
mount --bind -o ro "$ROOT" /srv/clustor
if [[ $(realpath "$(type -P node)") != /usr/* ]]; then install "$(type -P node)" /usr/local/bin/node; fi

# Replaces the machines by new ones that have nothing but the application's packages.
new_machines() {
  local n
  systemctl stop 'clustor-n*'
  rm -rf "$machines"
  for n in n1 n2 n3; do
    mkdir -p "$machines/$n"/{etc,data,home,app/node_modules/.bin}
    cp ~/package.json "$machines/$n/app"
    ln -s /srv/clustor /srv/clustor/node_modules/better-sqlite3 "$machines/$n/app/node_modules"
    printf '#!/bin/sh\nexec node /srv/clustor/dist/src/cli/main.js "$@"\n' >"$machines/$n/app/node_modules/.bin/clustor"
    chmod +x "$machines/$n/app/node_modules/.bin/clustor"
  done
}

# on MACHINE FILE types the commands of a file there.
on() {
  machine=$1 own=$machines/$1 PATH=/usr/local/bin:/usr/sbin:/usr/bin \
    unshare --mount bash -eu -o pipefail -c "$(declare -f enter_machine); enter_machine; $(cat "$2")"
}

enter_machine() {
  mount --bind "$own/etc" /etc/clustor
  mount --bind "$own/data" /var/lib/clustor
  mount --bind "$own/app" /srv/shop
  cd "$own/home"
  sudo() { if [[ $1 == -u ]]; then runuser -u "$2" -- "${@:3}"; else "$@"; fi; }
  # Exit code 3 of these two is a report, such as of a slow write on a busy machine.
  clustor() { command clustor "$@" || [[ $? == 3 && $1 =~ ^(why|status)$ ]]; }
  systemctl() {
    {
      cat /etc/systemd/system/clustor.service
      printf '[Service]\nStateDirectory=\n'
      echo "BindPaths=$own/etc:/etc/clustor $own/data:/var/lib/clustor $own/app:/srv/shop"
    } >"/etc/systemd/system/clustor-$machine.service"
    command systemctl daemon-reload
    command systemctl "${@/%clustor/clustor-$machine}"
  }
}
