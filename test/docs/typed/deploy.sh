ln -s "$ROOT/deploy" deploy
sudoedit() { [[ -w $1 ]]; }
type_yaml() {
  cp "$1" prometheus.yml
  if hash promtool; then promtool check config prometheus.yml; else echo 'not typed: rule_files: it needs promtool on the PATH'; fi
}
type_until 'docker build'
/usr/bin/clustor put greeting hello
runuser -u clustor -- /usr/bin/clustor security status /etc/clustor/identity
stop_nodes
leave_out 'docker build' 'it needs a container engine and a registry'
if ! hash kube-apiserver kubectl etcd; then
  leave_out 'kubectl apply' 'it needs kube-apiserver, kubectl and etcd on the PATH'
  return
fi

# A real API server validates the manifests. Its warnings, such as those of the strictest pod security level, count as errors.
rm -r ca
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
