# Functions for running Quorate on Kubernetes; docs/operations/kubernetes.md uses them, and try.sh runs them. Source this file in Bash or
# zsh, and call them in the directory that has ops.token. The package must be installed globally.

# deploy RELEASE [OPTION…]: installs the chart, or changes some values of a release and keeps the others. It waits for the rollout.
deploy() {
  helm upgrade --install --reset-then-reuse-values --wait --timeout 1h "$1" "$(npm root -g)/quorate/scripts/deploy/helm/quorate" "${@:2}"
}

# admin ARGUMENT…: runs the Quorate command line in quorate-0, or in the pod that POD names. It passes its input on to `put`, and to a
# command with the file `-`; at a terminal, end that input with Ctrl-D. The command has no terminal in the pod, so it asks no questions.
admin() {
  local input=/dev/null
  case " $* " in *' put '* | *' - '* | *' /dev/stdin '*) input=- ;; esac
  [[ $1 == put && $# == 4 && $* != *' -'* ]] && input=/dev/null
  { echo "$(cat ops.token)" && cat "$input"; } |
    kubectl exec -i "${POD:-quorate-0}" -- sh -c 'read -r token; QUORATE_TOKEN=$token exec node /app/dist/main.js "$@"' sh "$@"
}

# ready [--allow-outage]: waits until the next pod may be stopped. Without the option, it fails if a stop would take keys below their
# quorum.
ready() {
  admin cluster ok-to-stop --wait "$@"
}

# use_secret [--allow-outage] VALUE [RELEASE…]: restarts the pods with VALUE as their peer secret, one release after another (default:
# quorate). The value goes into a new Secret, so that a pod which restarts keeps its old value until the rollout reaches it.
use_secret() {
  if [[ ${1-} == --allow-outage ]]; then ready "$1" && shift; else ready; fi || return
  local value=$1 name=quorate-peer-$(openssl rand -hex 4) release
  shift
  (($# > 0)) || set -- quorate
  kubectl create secret generic "$name" --from-file secret=/dev/stdin <<<"$value" || return
  # A refusal between two releases would leave them with different secrets.
  for release; do deploy "$release" --set secrets.peer="$name" && ready --allow-outage || return; done
}
