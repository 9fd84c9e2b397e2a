source "$ROOT/test/docs/typed/podman.sh"
ln -s "$ROOT/deploy" deploy
ended_well() { [[ $(docker inspect --format '{{.State.ExitCode}}' "$1") == 0 ]]; }

type_next
retry docker exec n1 clustor wait --ready
prints '<script' curl --silent --location http://127.0.0.1:26020/console
type_next
ended_well n1
docker rm n1
source <(grep -v '^docker build' blocks/00.sh)
retry prints hello docker exec n1 clustor get greeting
docker rm --force n1

# A mounted application keeps its rows when its container is replaced.
cp --recursive deploy/standby/ guestbook
sed --in-place '/^identity/d; /^backupTo/d; /^\[members/,$d' guestbook/clustor.toml
env --chdir "$ROOT" npm pack --ignore-scripts --silent --pack-destination "$PWD/guestbook"
docker build --tag guestbook "$PWD/guestbook"
for entry in first second; do
  docker run --detach --name guestbook --network host --volume guestbook:/var/lib/guestbook guestbook
  retry curl --silent --fail --data $entry http://127.0.0.1:3000
  prints first curl --silent http://127.0.0.1:3000
  docker stop guestbook
  ended_well guestbook
  docker rm guestbook
done

source "$ROOT/test/docs/typed/kubernetes.sh"
type_next
for n in 0 1 2; do start_pod clustor-$n; done
for n in 0 1 2; do until_probes_pass clustor-$n; done

# A client in another namespace can resolve only qualified names. It enters by each pod, so it must also find a leader elsewhere.
clustor security issue --ca ca --as admin/maria --out maria
chown -R 1000 maria
by_pod() {
  run_in shop --rm --volume "$PWD/maria:/maria" clustor:0.8.0 "${@:2}" --identity /maria --endpoints "$1.clustor.default.svc:26031"
}
for n in 0 1 2; do by_pod clustor-$n put "through-$n" yes; done

# A fourth node is added as the page says. The others come back with other addresses.
clustor security issue --ca ca --as node/clustor-3 --out clustor-3
kubectl patch secret clustor-identity --patch "$(jq -n --rawfile crt clustor-3/cert.pem --rawfile key clustor-3/key.pem \
  '{stringData: {"clustor-3.crt": $crt, "clustor-3.key": $key}}')"
perl -pe 's/replicas: 3/replicas: 4/; s/clustor-2=\S+/"$&," . $& =~ s|-2|-3|gr/e' deploy/kubernetes/clustor.yaml | kubectl apply -f -
start_pod clustor-3
until_probes_pass clustor-3
for n in 2 1 0; do
  docker stop --time "$(of_pod .terminationGracePeriodSeconds)" clustor-$n
  ended_well clustor-$n
  docker rm clustor-$n
  start_pod clustor-$n
  until_probes_pass clustor-$n
done
prints clustor-3 by_pod clustor-0 nodes list
prints yes by_pod clustor-3 get through-2

# Without a quorum a pod gets no traffic, but it is not restarted.
docker kill clustor-{1,2,3}
retry fails probe clustor-0 readinessProbe
probe clustor-0 livenessProbe
docker rm --all --force --time 0
docker image prune --force --filter until=24h
