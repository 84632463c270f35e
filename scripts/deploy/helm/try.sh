#!/usr/bin/env bash
# Runs the `sh` blocks of docs/operations/kubernetes.md in a new namespace of the current kubectl context, while a pod writes through the
# Service. It fails if a command fails or an acknowledged write is lost, and deletes the namespace at the end.
#
#   IMAGE=registry.example/quorate TAG=another-tag try.sh [HELM OPTION…]
#
# The image must exist with the chart's version as its tag, and with TAG. The package must be installed globally. The options go to each
# `helm upgrade`, such as `--set antiAffinity=preferred`.
set -euo pipefail
: "${IMAGE:?name the image, without a tag}" "${TAG:?name the tag to upgrade to}"
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
options=("$@")
NAMESPACE=quorate-try-$RANDOM

kubectl() { command kubectl --namespace "$NAMESPACE" "$@"; }
helm() { command helm --namespace "$NAMESPACE" "$@" "${options[@]}"; }

section() {
  local commands
  commands=$(awk -v heading="## $1" '/^## /{ inside = $0 == heading } /^```/{ code = $0 == "```sh"; next } inside && code' \
    "$root/docs/operations/kubernetes.md")
  echo "== $1"
  eval "${commands:?the page has no commands under this heading}"
}

# The client of the Swarm walk, in a pod that meets the same security level. It reads every write back when it is told to stop.
start_writing() {
  kubectl create configmap load --from-file "$root/scripts/deploy/swarm/load.ts"
  kubectl create secret generic load --from-literal "QUORATE_TOKEN=$(cat app.token)" --from-file QUORATE_TLS_CA=ca.pem
  kubectl create -f - <<POD
apiVersion: v1
kind: Pod
metadata: { name: load }
spec:
  restartPolicy: Never
  securityContext: { runAsUser: 1000, runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: load
      image: $IMAGE:$TAG
      command: [node, /load/load.ts, '50']
      envFrom: [{ secretRef: { name: load } }]
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      volumeMounts: [{ name: load, mountPath: /load }]
  volumes: [{ name: load, configMap: { name: load } }]
POD
  kubectl wait --for condition=Ready pod/load --timeout 5m
}

scratch=$(mktemp -d)
cd "$scratch"
kubectl create namespace "$NAMESPACE"
trap 'kubectl delete namespace "$NAMESPACE"; rm -r "$scratch"' EXIT
kubectl label namespace "$NAMESPACE" pod-security.kubernetes.io/enforce=restricted

section Install
start_writing
section Grow
section Upgrade
section 'Change the peer secret'
section 'Replace a lost volume'
section Shrink
admin cluster

kubectl exec load -- sh -c 'kill 1'
kubectl logs --follow load
kubectl wait --for 'jsonpath={.status.phase}=Succeeded' pod/load
