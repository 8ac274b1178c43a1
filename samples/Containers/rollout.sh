#!/usr/bin/env bash
# Replaces the pods of kubernetes.yaml that have an older template, one after the other. Run it after
# 'kubectl apply' or 'kubectl rollout restart'. You can interrupt it, and run it again.
#   rollout.sh [STATEFULSET]      (default: shop, in the namespace of your kubectl context)
# Kubernetes' own rollout ignores the disruption budget, and does not know whether the other silos are up to date.
set -euo pipefail
set_name=${1:-shop}
patience=${PATIENCE:-900} # The seconds for each step. Raise it if a new silo needs longer to catch up.
data=${DATA_DIRECTORY:-/data}

get() { kubectl get "$1" --output "jsonpath=$2"; }
is_ready() { [ "$(get "pod/$1" '{.status.conditions[?(@.type=="Ready")].status}' 2> /dev/null)" = True ]; }
is_running() { [ -n "$(get "pod/$1" '{.status.containerStatuses[?(@.name=="silo")].state.running}')" ]; }
is_current() { [ "$(get "pod/$1" '{.metadata.labels.controller-revision-hash}' 2> /dev/null)" = "$revision" ]; }
is_observed() { [ "$(get "statefulset/$set_name" '{.status.observedGeneration}')" = "$generation" ]; }
serves_current() { is_current "$1" && is_ready "$1"; }
tool() { kubectl exec "$1" --container silo -- orleans-replication "${@:2}"; }

# await TEXT COMMAND...: repeats the command until it succeeds, and shows its output when that changes.
await() {
  local end=$((SECONDS + patience)) said shown=""
  until said=$("${@:2}" 2>&1); do
    [ "$said" = "$shown" ] || echo "${shown:+$'\n'}$said"
    shown=$said
    if [ "$SECONDS" -ge "$end" ]; then
      echo "Gave up after $patience s: $1. No other pod was stopped. Repair it, or apply the former file, and run this again." >&2
      exit 1
    fi
    sleep 2
  done
}

# A pod whose silo does not run is deleted at once: the cluster does without it already.
stop() {
  local pod=$1 peer judge
  get "pod/$pod" '{.metadata.name}' > /dev/null || return 1
  if ! is_running "$pod"; then
    kubectl delete "pod/$pod" --wait=false
    return
  fi

  # For a key that exists, keygen only prints the peer id. It also works in a pod whose silo hangs.
  peer=$(tool "$pod" keygen --data "$data") || return 1
  for judge in "${pods[@]}"; do
    is_ready "$judge" && break
  done
  tool "$judge" can-stop "$peer" || return 1

  # Unlike a deletion, an eviction respects the disruption budget.
  kubectl create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" --filename - \
    <<< "{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$pod\"}}"
}

generation=$(get "statefulset/$set_name" '{.metadata.generation}')
await "Kubernetes has not seen the change" is_observed
namespace=$(get "statefulset/$set_name" '{.metadata.namespace}')
revision=$(get "statefulset/$set_name" '{.status.updateRevision}')
pods=()
for ((i = $(get "statefulset/$set_name" '{.spec.replicas}') - 1; i >= 0; i--)); do
  pods+=("$set_name-$i")
done

# Pods that are not ready go first. A bad release may have broken them, and the others have to wait for them anyway.
broken=() healthy=()
for pod in "${pods[@]}"; do
  if is_ready "$pod"; then healthy+=("$pod"); else broken+=("$pod"); fi
done
for pod in ${broken[@]+"${broken[@]}"}; do
  is_current "$pod" || { echo "Replacing $pod, which is not ready."; await "$pod cannot be stopped" stop "$pod"; }
done
for pod in ${broken[@]+"${broken[@]}"} ${healthy[@]+"${healthy[@]}"}; do
  if [[ " ${broken[*]-} " != *" $pod "* ]] && ! is_current "$pod"; then
    echo "Replacing $pod."
    await "$pod cannot be stopped" stop "$pod"
  fi
  await "$pod is not ready" serves_current "$pod"
done
echo "All pods of $set_name have the current template, and are ready."
