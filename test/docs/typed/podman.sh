# Makes `docker` run Podman, which needs no daemon. Its images stay in build/images, so the addon is compiled only when it has changed.
export CONTAINERS_CONF=$PWD/containers.conf CONTAINERS_STORAGE_CONF=$PWD/storage.conf
cat >storage.conf <<CONF
[storage]
driver = "overlay"
graphroot = "$ROOT/build/images"
runroot = "/run/containers"
CONF
cat >containers.conf <<CONF
[containers]
cgroups = "disabled"
default_ulimits = ["nofile=$(ulimit -Hn)", "nproc=4096"]
[engine]
cgroup_manager = "cgroupfs"
[network]
network_backend = "netavark"
CONF

docker() {
  case $1 in
    build) online env --chdir "$ROOT" podman build --network host --isolation chroot --pull-never "${@:2}" ;;
    *) podman "$@" ;;
  esac
}

# stand_in IMAGE [OPTION OF MMDEBSTRAP…]: makes a base image from Debian's packages, unless it is there.
stand_in() {
  local image=docker.io/library/$1
  if ! podman image exists "$image"; then
    TMPDIR=/tmp online mmdebstrap --quiet --variant=minbase "${@:2}" bookworm base.tar
    podman import --quiet --change LABEL=stand-in=yes --change ENV=NODE_EXTRA_CA_CERTS="${certificates-}" \
      --change ENV=PATH=/usr/local/bin:/usr/sbin:/usr/bin base.tar "$image"
  fi
  if [[ $(podman inspect --format '{{.Labels}}' "$image") == *stand-in* ]]; then echo "stand-in: $image"; fi
}

# Puts Node.js 26, its headers and its npm where the official image has them.
install_node() {
  cd "$1/usr/local"
  mkdir -p lib/node_modules/npm
  tar --strip-components 1 -xf "$(npm pack --silent "node-linux-$(node -p process.arch)@26")"
  tar --strip-components 1 -xf "$(npm pack --silent npm@11)" -C lib/node_modules/npm
  ln -s ../lib/node_modules/npm/bin/npm-cli.js bin/npm
  cp /etc/ssl/certs/ca-certificates.crt share
}

podman rm --all --force --time 0
podman volume rm --all --force
stand_in debian:bookworm-slim
declare -f install_node >install-node.sh
echo 'install_node "$1"' >>install-node.sh
certificates=/usr/local/share/ca-certificates.crt stand_in node:26-bookworm --include=g++,make,python3 \
  --customize-hook="bash -e $PWD/install-node.sh \"\$1\""
