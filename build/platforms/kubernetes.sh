#!/usr/bin/env bash
# Applies samples/Containers/kubernetes.yaml to a real API server with its controllers, and runs rollout.sh there.
# Then it rolls out deployment.yaml.
# Called by build/platforms.sh. No container runs: this script plays the nodes, and the answers of the tool.
set -euo pipefail
sample=$PWD/samples/Containers
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export KUBECONFIG=$work/config KUBECACHEDIR=$work/cache WORK=$work

fail() { echo "FAILED: $*"; kubectl get pods; cat history; exit 1; }
get() { kubectl get "pod/$1" --output "jsonpath=$2"; }
post() { kubectl create --raw "/api/v1/namespaces/default/pods/$1/$2" --filename - <<< "{\"metadata\":{\"name\":\"$1\"},$3}"; }
stops() { grep --count '^stopped' history || true; }

await() {
  local end=$((SECONDS + 120))
  until "$@" &> /dev/null; do
    [ "$SECONDS" -lt "$end" ] || fail "gave up: $*"
    sleep 0.5
  done
}

# report POD True|False running|waiting
report() {
  kubectl patch "pod/$1" --subresource status --type merge --patch "{\"status\":{\"phase\":\"Running\",
    \"containerStatuses\":[{\"name\":\"silo\",\"ready\":${2,,},\"state\":{\"$3\":{}}}],
    \"conditions\":[{\"type\":\"Ready\",\"status\":\"$2\",\"lastTransitionTime\":\"2020-01-01T00:00:00Z\"}]}}" > /dev/null
}

# Starts and ends pods. The image "crashes" never runs, and "hangs" never gets ready.
play_nodes() {
  local pod node image deleted
  for (( ; ; )); do
    while read -r pod node image deleted; do
      if [ "$deleted" != "<none>" ]; then
        echo "stopped $pod" >> history
        kubectl delete "pod/$pod" --grace-period 0 --force
      elif [ "$node" = "<none>" ]; then
        post "$pod" binding "\"apiVersion\":\"v1\",\"kind\":\"Binding\",\"target\":{\"name\":\"node${pod#shop-}\"}"
        case $image in
          crashes) report "$pod" False waiting ;;
          hangs) report "$pod" False running ;;
          *) echo "started $pod" >> history; report "$pod" True running ;;
        esac
      fi
    done < <(kubectl get pods --no-headers --output \
      'custom-columns=A:.metadata.name,B:.spec.nodeName,C:.spec.containers[0].image,D:.metadata.deletionTimestamp')
    sleep 0.5
  done
}

# rollout SECONDS [OPTION...]: runs the sample's script, with this patience.
rollout() { : > history; PATH=$work/bin:$PATH PATIENCE=$1 "$sample/rollout.sh" shop "${@:2}"; }

# Stands in for kubectl, and answers in place of the tool in a pod. can-stop says no while the file "no" exists.
# Each request fails that contains the text of the file "fails".
mkdir bin
cat > bin/kubectl << END
#!/usr/bin/env bash
[ ! -e "\$WORK/fails" ] || [[ "\$*" != *"\$(cat "\$WORK/fails")"* ]] || { echo "TLS handshake timeout" >&2; exit 1; }
[ "\$1 \$3" != "--namespace exec" ] || shift 2
[ "\$1" = exec ] || exec $(command -v kubectl) "\$@"
[ "\$7" != keygen ] || exec echo "peer-of-\$2"
[ ! -e "\$WORK/no" ] || { echo "No, do not stop \$8 now."; exit 1; }
echo "\$7 \$8" >> "\$WORK/history"
END
cat > bin/orleans-replication << 'END'
#!/usr/bin/env bash
[ ! -e "$WORK/no" ] || exit 1
echo "$*" >> "$WORK/history"
END
chmod +x bin/*
touch history

token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" > tokens
openssl genrsa -out accounts.key 2048
etcd --unsafe-no-fsync &> etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
  --endpoint-reconciler-type none --cert-dir . --token-auth-file tokens --service-cluster-ip-range 192.0.2.0/24 \
  --service-account-issuer test --service-account-key-file accounts.key --service-account-signing-key-file accounts.key &> server.log &
kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority apiserver.crt
kubectl config set-credentials test --token "$token"
kubectl config set-context test --cluster test --user test
kubectl config use-context test
await kubectl get namespace default
kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0 \
  --controllers statefulset,deployment,replicaset,disruption,serviceaccount &> controllers.log &
await kubectl get serviceaccount default
kube-apiserver --version

echo "== The strictest level of pod security accepts the manifest."
kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted
for i in 0 1 2; do
  kubectl create --filename - <<< "{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"node$i\"}}"
done
kubectl apply --validate=strict --warnings-as-errors --filename "$sample/kubernetes.yaml"
for file in repair rollout network-policy; do
  kubectl apply --validate=strict --warnings-as-errors --dry-run=server --filename "$sample/$file.yaml"
done
(set +e; play_nodes) &> nodes.log &
rollout 60

echo "== While one silo is down, neither a drain nor a rollout stops a second one."
report shop-0 False running
await sh -c '[ "$(kubectl get pdb/shop --output "jsonpath={.status.disruptionsAllowed}")" = 0 ]'
if post shop-2 eviction '"apiVersion":"policy/v1","kind":"Eviction"'; then fail "a drain has stopped a second silo"; fi
kubectl rollout restart statefulset shop
touch no
if rollout 6; then fail "the rollout has ignored can-stop"; fi
[ "$(stops)" = 0 ] || fail "a pod was stopped although can-stop said no"

echo "== A mistake or a failed request stops no pod, and is no success."
refused() { if "$@" || [ "$(stops)" != 0 ]; then fail "the rollout went on: $*"; fi; }
for text in state.running spec.replicas; do
  echo "$text" > fails
  refused rollout 2
done
rm fails no
CONTAINER=other refused rollout 60
refused rollout 15m
refused rollout 60 --namespace other
refused rollout 60 --no-such-option

echo "== The rollout asks before each silo, takes the one that is down first, and waits for each."
rollout 60 --namespace default

# It asks again if the budget has not caught up with the last pod.
[ "$(uniq history | paste -sd ' ')" = "$(for i in 0 2 1; do
  echo "can-stop peer-of-shop-$i stopped shop-$i started shop-$i"
done | paste -sd ' ')" ] || fail "the steps have another order"

echo "== The Job asks over the network, and runs no command in a pod."
kubectl rollout restart statefulset shop
echo exec > fails
touch no
TOOL_PORT=4001 refused rollout 4
rm no
TOOL_PORT=4001 rollout 60
rm fails
[ "$(stops)" = 3 ] && grep --quiet '^can-stop shop-1 --at shop-2.shop-silos.default.svc:4001$' history || fail "it has not asked"

echo "== The disruption budget holds, also if can-stop says yes."
kubectl patch pdb/shop --patch '{"spec":{"maxUnavailable":0}}'
kubectl rollout restart statefulset shop
if rollout 6 || [ "$(stops)" != 0 ]; then fail "the rollout has ignored the budget"; fi
kubectl patch pdb/shop --patch '{"spec":{"maxUnavailable":1}}'

for image in crashes hangs; do
  echo "== A release that $image breaks one pod, and the next release replaces it."
  kubectl set image statefulset/shop "silo=$image"
  if rollout 10 || [ "$(stops)" != 1 ]; then fail "the bad release has not ended after one pod"; fi
  if rollout 4 || [ "$(stops)" != 0 ]; then fail "a second run has stopped another pod"; fi
  kubectl set image statefulset/shop "silo=after-$image"
  rollout 60
  [ "$(stops)" = 3 ] && [ "$(get shop-2 '{.spec.containers[0].image}')" = "after-$image" ] || fail "a pod was not replaced"
done

echo "== The Deployment is accepted too, with its strategy, probe, grace period and option."
kubectl delete statefulset/shop
kubectl delete pods --all
kubectl delete pdb/shop
kubectl apply --validate=strict --warnings-as-errors --filename "$sample/deployment.yaml"
deployment() { kubectl get deployment/shop --output "jsonpath=$1"; }
expect() { [ "$(deployment "$1")" = "$2" ] || fail "the Deployment has $1 = $(deployment "$1"), and not $2"; }
container='.spec.template.spec.containers[0]'
expect '{.spec.strategy.type} {.spec.strategy.rollingUpdate.maxUnavailable} {.spec.minReadySeconds}' 'RollingUpdate 0 30'
expect "{$container.readinessProbe.httpGet.path}" /health/ready
expect '{.spec.template.spec.terminationGracePeriodSeconds}' 45
expect "{$container.env[?(@.name=='Orleans__Replication__DisposableDataDirectory')].value}" true
kubectl rollout status deployment/shop --timeout 120s

echo "== The Deployment stops no silo for a release that does not get ready."
: > history
kubectl set image deployment/shop silo=hangs
await sh -c 'kubectl get pods --output "jsonpath={.items[*].status.containerStatuses[0].ready}" | grep false'
if kubectl rollout status deployment/shop --timeout 5s || [ "$(stops)" != 0 ]; then fail "the bad release has stopped a silo"; fi
kubectl rollout undo deployment/shop
kubectl rollout status deployment/shop --timeout 120s
await sh -c '[ "$(kubectl get pods --no-headers | wc -l)" = 3 ]'

echo "== The Deployment stops each silo only after a new one is ready."
: > history
kubectl set env deployment/shop Orleans__Replication__Backups__PointEvery=2min
kubectl rollout status deployment/shop --timeout 120s
await sh -c '[ "$(grep --count ^stopped history)" = 3 ]'
awk '{ spares += $1 == "started" ? 1 : -1 } spares < 0 { exit 1 }' history || fail "a silo has stopped without a spare"
