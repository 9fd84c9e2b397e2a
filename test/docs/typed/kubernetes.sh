# Starts a real API server, and does the work of a kubelet with Podman.
# The server's warnings, such as those of the strictest pod security level, count as errors.
openssl genrsa -out accounts.key 2048
echo 'token,admin,admin,system:masters' >tokens.csv
etcd --data-dir etcd &>etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir api --token-auth-file tokens.csv --advertise-address 10.0.0.1 \
  --service-cluster-ip-range 10.96.0.0/16 --service-account-issuer https://api.test \
  --service-account-key-file accounts.key --service-account-signing-key-file accounts.key &>api.log &
kubectl() {
  command kubectl --server https://127.0.0.1:6443 --insecure-skip-tls-verify --token token --warnings-as-errors "$@"
}
until kubectl get service kubernetes &>/dev/null; do
  kill -0 $! || { cat api.log && false; }
  sleep 1
done
kubectl label namespace default pod-security.kubernetes.io/warn=restricted

# Podman's name server knows the pods, and is the only one that they ask.
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
docker network create --subnet 10.89.0.0/24 pods

# run_in NAMESPACE ARGUMENT…
run_in() {
  printf 'nameserver 10.89.0.1\nsearch %s.svc\noptions ndots:2 timeout:1 attempts:1\n' "$1" >"$1.resolv"
  docker run --network pods --volume "$PWD/$1.resolv:/etc/resolv.conf" "${@:2}"
}

of_pod() { jq --raw-output ".spec.template.spec | $1" statefulset.json; }
of_container() { of_pod ".containers[0] | $1"; }

start_pod() {
  kubectl get statefulset clustor --output json >statefulset.json
  make_volumes "$1"
  of_container "reduce .env[] as \$each ({}; . as \$known | .[\$each.name] = (
      \$each.value // {\"metadata.name\": \"$1\", \"metadata.namespace\": \"default\"}[\$each.valueFrom.fieldRef.fieldPath]
      | gsub(\"[\$][(](?<name>[A-Z_]+)[)]\"; \$known[.name])
    )) | to_entries[] | .key + \"=\" + .value" >pod.env
  run_in default --detach --name "$1" --env-file pod.env --read-only-tmpfs=false \
    --network-alias "$1.$(jq -r .spec.serviceName statefulset.json).default.svc" \
    $(of_pod '.securityContext | "--user=\(.runAsUser):\(.runAsGroup)"') \
    $(of_container '.securityContext | "--read-only=\(.readOnlyRootFilesystem)", "--cap-drop=\(.capabilities.drop[])"') \
    $(of_container '.securityContext | select(.allowPrivilegeEscalation == false) | "--security-opt=no-new-privileges"') \
    $(of_container ".volumeMounts[] | \"--volume=$PWD/volumes/$1/\(.name):\(.mountPath)\"") \
    $(of_container '.image, .args[]')
}

# Volumes belong to root and to the pod's fsGroup, and a new file system is not empty.
make_volumes() {
  local group mode file content
  group=$(of_pod .securityContext.fsGroup)
  printf -v mode %o "$(of_pod '.volumes[0].secret.defaultMode')"
  install -d -g "$group" -m 2770 "volumes/$1"/{identity,data,data/lost+found}
  kubectl get secret "$(of_pod '.volumes[0].secret.secretName')" --output json | jq -r '.data | to_entries[] | "\(.key) \(.value)"' |
    while read -r file content; do base64 -d <<<"$content" | install -g "$group" -m "$mode" /dev/stdin "volumes/$1/identity/$file"; done
}

# probe POD PROBE: as a kubelet does, it calls from outside the pod, and neither shows nor checks a certificate.
probe() {
  local address
  address=$(docker inspect --format '{{.NetworkSettings.Networks.pods.IPAddress}}' "$1")
  curl --silent --fail --insecure --output /dev/null --max-time "$(of_container ".$2.timeoutSeconds")" \
    "$(of_container ".$2.httpGet as \$get | .ports[] | select(.name == \$get.port) | \"\(\$get.scheme)://$address:\(.containerPort)\(\$get.path)\"")"
}

until_probes_pass() {
  local deadline=$((SECONDS + 60))
  until probe "$1" livenessProbe && probe "$1" readinessProbe; do
    ((SECONDS < deadline)) || { docker logs "$1" && false; }
    sleep 1
  done
}
