# Bash functions for running Quorate on Docker Swarm; docs/swarm.md explains them, and try.sh runs them. Source this file on a manager.
#
#   QUORATE_IMAGE        the image of the nodes and of the `quorate` command
#   QUORATE_ZONES        the zones, separated by spaces (default: a b c)
#   QUORATE_STACK_FILE   the stack file (default: stack.yml beside this file)

: "${QUORATE_STACK_FILE:=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/stack.yml}"

# retry COMMAND…: runs a docker command that changes a service or a node, up to 10 times while Swarm answers "update out of sequence".
# Swarm gives that answer, and changes nothing, when the object changed between the client's read and its write. No other failure is
# retried: the update may have been applied, and applying it twice would replace the rollback target.
retry() {
  local attempt errors code
  for attempt in 1 2 3 4 5 6 7 8 9 10; do
    code=0
    { errors=$("$@" 2>&1 >&3) || code=$?; } 3>&1
    [[ $code -ne 0 && $errors == *'update out of sequence'* && $attempt -lt 10 ]] || break
    echo 'Swarm answered "update out of sequence"; trying again.' >&2
    sleep 2
  done
  [[ -z $errors ]] || printf '%s\n' "$errors" >&2
  return "$code"
}

# quorate ARGUMENT…: runs the Quorate command line against any node.
quorate() {
  docker run --rm -i --init --network quorate -e QUORATE_URL=http://quorate:7480 "${QUORATE_IMAGE:?export it first}" "$@"
}

# deploy ZONE [OPTION…]: creates or updates the stack of one zone, without waiting. The options go to `docker stack deploy`.
deploy() {
  local zone=${1:?name a zone}
  shift
  QUORATE_ZONE=$zone QUORATE_IMAGE=${QUORATE_IMAGE:?export it first} \
    retry docker stack deploy --with-registry-auth -c "$QUORATE_STACK_FILE" "$@" "quorate-$zone"
}

# settled ZONE: waits until Swarm has updated the zone and every node has its data. Fails if Swarm paused the update or rolled it back.
settled() {
  local state
  state=$(_quorate_final_state "${1:?name a zone}") || return
  [[ $state == completed ]] || _quorate_report_failure "$1" "$state" || return
  quorate cluster --wait
}

# redeploy [OPTION…]: applies the stack file and the exported settings to one zone after another, and stops at the first failure.
redeploy() {
  local zone
  for zone in ${QUORATE_ZONES:-a b c}; do
    deploy "$zone" "$@" && settled "$zone" || return
  done
}

# upgrade [OPTION…]: moves one zone after another to $QUORATE_IMAGE, and stops at the first failure. The options go to
# `docker service update`. A zone that already has the image is not updated, so running this again keeps its rollback target.
upgrade() {
  local zone state target=${QUORATE_IMAGE:?export it first}
  for zone in ${QUORATE_ZONES:-a b c}; do
    if ! _quorate_has_image "$zone" "$target"; then
      retry docker service update --detach --with-registry-auth --image "$target" "$@" "quorate-${zone}_node" || return
    fi
    state=$(_quorate_final_state "$zone") || return
    # A finished rollback is fine if it led to the target, as it does when the operator returns all zones to the previous image.
    { [[ $state == *completed ]] && _quorate_has_image "$zone" "$target"; } || _quorate_report_failure "$zone" "$state" || return
    quorate cluster --wait || return
  done
}

# Prints the state in which the zone's update ends. A service that had nothing to update has no status, which counts as completed.
_quorate_final_state() {
  local state=updating
  while [[ $state == updating || $state == rollback_started ]]; do
    # Swarm also has no status for a moment before it begins an update.
    sleep 5
    state=$(docker service inspect -f '{{if .UpdateStatus}}{{.UpdateStatus.State}}{{else}}completed{{end}}' "quorate-$1_node") || return
  done
  echo "$state"
}

# Swarm appends the digest to an image that it has resolved.
_quorate_has_image() {
  local image
  image=$(docker service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' "quorate-$1_node") || return
  [[ $image == "$2" || $image == "$2"@* ]]
}

_quorate_report_failure() {
  echo "The update of zone $1 ended as $2. Run \`docker service ps --no-trunc quorate-$1_node\` to see why." >&2
  return 1
}
