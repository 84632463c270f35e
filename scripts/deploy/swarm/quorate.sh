# Bash functions for running Quorate on Docker Swarm; docs/operations/swarm.md uses them, and try.sh runs them. Source this file on a manager.
#
#   QUORATE_IMAGE        the image of the nodes and of the `quorate` command
#   QUORATE_ZONES        the zones, separated by spaces (default: a b c)
#   QUORATE_STACK_FILE   the stack file (default: stack.yml beside this file)
#   QUORATE_CREDENTIALS  the directory of auth.json, ca.pem, cert.pem and key.pem, and of rclone.conf for a copy
#   QUORATE_TOKEN        the token of the `quorate` command, with the scope admin
#   QUORATE_URL          where that command finds the nodes (default: quorate:7480)
#   QUORATE_COPY_IMAGE   the image that copies the archive (default: rclone/rclone:1.73)
#   QUORATE_INSECURE     true for a stack that has no tokens or no peer secret

[ -n "${BASH_VERSION-}" ] || { echo 'These functions need Bash. Run "bash", and source this file there.' >&2; return 1; }

_quorate_folder=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${QUORATE_STACK_FILE:=$_quorate_folder/stack.yml}"
: "${QUORATE_COPY_IMAGE:=rclone/rclone:1.73}"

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

# quorate ARGUMENT…: runs the Quorate command line against any node, over HTTPS if there are credentials.
# For `history`, `restore`, `undo` and `archive`, the path /archive is the volume of `schedule_backups`, on the manager that has it.
# For `history` and `restore`, the path /copy is the volume of `fetch_copy`.
# The command sees no file of this machine, so pass one on stdin, as in `--keys-from - <keys.txt`.
quorate() {
  local ca= options=()
  [[ -z ${QUORATE_CREDENTIALS:-} ]] || ca=$(cat "$QUORATE_CREDENTIALS/ca.pem") || return
  if [[ $* =~ ^(history|restore|undo|archive)\ (.*[\ =])?/archive([/\ ]|$) ]]; then
    _quorate_has_backups || return
    options=(--mount source=quorate-backups,target=/archive)
    # The other commands ask the service for a point through a file there.
    [[ $1 != restore ]] || options[1]+=,readonly
  elif [[ $* =~ ^(history|restore)\ (.*\ )?/copy([/\ ]|$) ]]; then
    options=(--mount source=quorate-fetched,target=/copy,readonly)
  fi
  # A command asks its question only on a terminal.
  [[ ${#options[@]} -eq 0 || ! -t 0 || ! -t 1 ]] || options+=(--tty)
  docker run --rm -i --init --network quorate -e QUORATE_URL="${QUORATE_URL:-quorate:7480}" -e QUORATE_TOKEN -e QUORATE_TLS_CA="$ca" \
    "${options[@]}" "${QUORATE_IMAGE:?export it first}" "$@"
}

# token ARGUMENT…: runs `quorate token` on auth.json. The file passes through the container's input and output, so the engine need not
# be on this machine. The nodes get the changed file at the next `redeploy`.
token() {
  local file=${QUORATE_CREDENTIALS:?export it first}/auth.json separator=$'# auth file\n' output
  output=$({ [[ ! -e $file ]] || cat "$file"; } |
    docker run --rm -i --network none --log-driver none --entrypoint sh "${QUORATE_IMAGE:?export it first}" -c \
      'cat >/tmp/auth.json && node /app/dist/main.js token "$@" --auth-file /tmp/auth.json && echo "# auth file" && cat /tmp/auth.json' \
      sh "$@") || return
  (umask 077 && printf '%s\n' "${output##*"$separator"}" >"$file.new") && mv "$file.new" "$file" || return
  printf '%s' "${output%"$separator"*}"
}

# certificate [NAME…]: issues the nodes' certificate for `quorate` and any further host names, valid for a year. The first call also
# creates the authority, ca.pem, that clients trust. To use your own authority, supply ca.pem, with cert.pem and key.pem for `quorate`.
certificate() (
  cd "${QUORATE_CREDENTIALS:?export it first}" && bash "$_quorate_folder/../certificate.sh" quorate "$@"
)

# deploy ZONE [OPTION…]: creates or updates the stack of one zone, without waiting. The options go to `docker stack deploy`.
# It turns the credentials into Docker secrets, and hands your registry login to the hosts, which need it to pull a private image.
deploy() {
  local zone=${1:?name a zone} auth cert key
  shift
  auth=$(_quorate_secret auth auth.json) && cert=$(_quorate_secret cert cert.pem) && key=$(_quorate_secret key key.pem) || return
  QUORATE_ZONE=$zone QUORATE_IMAGE=${QUORATE_IMAGE:?export it first} \
    QUORATE_AUTH_SECRET=$auth QUORATE_CERT_SECRET=$cert QUORATE_KEY_SECRET=$key \
    retry docker stack deploy --with-registry-auth -c "$QUORATE_STACK_FILE" "$@" "quorate-$zone"
}

# settled ZONE: waits until Swarm has updated the zone and every node is `ready`. Fails if Swarm paused the update or rolled it back.
# It allows an outage, because a refusal between two zones would leave a rollout half done.
settled() {
  local state
  state=$(_quorate_final_state "${1:?name a zone}") || return
  [[ $state == completed ]] || _quorate_report_failure "$1" "$state" || return
  ready --allow-outage
}

# ready [--allow-outage]: waits until the next node may be stopped. A dead member makes it wait forever, so replace or remove that one.
# Without the option, it fails if a stop would take keys below their quorum. The image's health check cannot ask for this instead,
# because Swarm hides an unhealthy node from its peers.
ready() {
  quorate cluster ok-to-stop --wait "$@" </dev/null
}

# redeploy [--allow-outage] [OPTION…]: waits until the cluster is `ready`. It then applies the stack file and the exported settings to
# one zone after another, and stops at the first failure.
redeploy() {
  local zone
  if [[ ${1-} == --allow-outage ]]; then ready "$1" && shift; else ready; fi || return
  for zone in ${QUORATE_ZONES:-a b c}; do
    deploy "$zone" "$@" && settled "$zone" || return
  done
}

# upgrade [--allow-outage] [OPTION…]: waits until the cluster is `ready`. It then moves one zone after another to $QUORATE_IMAGE, and
# stops at the first failure. The other options go to `docker service update`. A zone that already has the image is not updated, so
# running this again keeps its rollback target.
upgrade() {
  local zone state target=${QUORATE_IMAGE:?export it first}
  if [[ ${1-} == --allow-outage ]]; then ready "$1" && shift; else ready; fi || return
  for zone in ${QUORATE_ZONES:-a b c}; do
    if ! _quorate_has_image "$zone" "$target"; then
      retry docker service update --detach --with-registry-auth --image "$target" "$@" "quorate-${zone}_node" || return
    fi
    state=$(_quorate_final_state "$zone") || return
    # A finished rollback is fine if it led to the target, as it does when the operator returns all zones to the previous image.
    { [[ $state == *completed ]] && _quorate_has_image "$zone" "$target"; } || _quorate_report_failure "$zone" "$state" || return
    ready --allow-outage || return
  done
}

# members HOST: prints the members on a host: HOST itself and, with QUORATE_PROCESSES, HOST.p2 and so on.
members() {
  local host=${1:?name a host} cluster
  cluster=$(quorate cluster --json </dev/null) || return
  # The cluster has a name too, which comes before the members.
  grep -Eo "\"name\": ?\"${host//./\\.}(\.p[0-9]+)?\"" <<<"${cluster#*'"members"'}" | cut -d '"' -f 4 | grep . ||
    { echo "The cluster has no member on the host $host. Run \`quorate cluster\` to list the members." >&2 && return 1; }
}

# leave HOST [OPTION…]: makes the members on a host hand over their data, and then removes the host's label. Until then Swarm may
# restart a node that has left, which exits again and does no harm.
leave() {
  local names
  names=$(members "$@") && quorate cluster leave $names --wait "${@:2}" || return
  retry docker node update --label-rm quorate "$1"
}

# replace HOST NEW [OPTION…]: lets each member on the host NEW take the place of its counterpart on HOST. Label NEW afterwards.
replace() {
  local new=${2:?name the old and the new host} names name
  names=$(members "$1") || return
  for name in $names; do quorate cluster replace "$name" --with "$new${name#"$1"}" "${@:3}" || return; done
}

# remove HOST [OPTION…]: drops the members of a dead host. It does not wait between them, because a change waits for every dead member
# that is still in the cluster.
remove() {
  local names name
  names=$(members "$@") || return
  for name in $names; do quorate cluster remove "$name" "${@:2}" || return; done
}

# schedule_backups [OPTION…]: creates the service quorate-archive on this manager. It keeps an archive in the volume quorate-backups, and
# serves its metric on port 7479 of the network quorate. The service needs the secrets backup-token and quorate-ca. The options go to
# `docker service create`.
schedule_backups() {
  local manager
  manager=$(docker info -f '{{.Swarm.NodeID}}') || return
  # A new volume belongs to the image's user only if it is first mounted at /data.
  docker service create --name quorate-archive --detach --with-registry-auth --constraint "node.id==$manager" \
    --restart-condition any --restart-delay 30s --network quorate --endpoint-mode dnsrr \
    --log-driver json-file --log-opt max-size=20m --log-opt max-file=5 \
    --init --read-only --cap-drop ALL --no-healthcheck --mount source=quorate-backups,target=/data \
    --secret backup-token -e QUORATE_TOKEN_FILE=/run/secrets/backup-token --secret quorate-ca -e QUORATE_TLS_CA=/run/secrets/quorate-ca \
    -e QUORATE_URL="${QUORATE_URL:-quorate:7480}" "$@" "${QUORATE_IMAGE:?export it first}" \
    archive /data --metrics-host 0.0.0.0 --metrics-port 7479
}

# backups [FILE]: lists the files in the archive's volume that can be restored alone, the newest first, or writes one of them to stdout.
backups() {
  local command=(sh -c 'cd /data && ls -lt -- *.backup')
  [[ $# -eq 0 ]] || command=(cat "/data/$1")
  _quorate_has_backups || return
  docker run --rm --network none --log-driver none --no-healthcheck -v quorate-backups:/data:ro --entrypoint "${command[0]}" \
    "${QUORATE_IMAGE:?export it first}" "${command[@]:1}"
}

# schedule_copies [OPTION…]: creates the service quorate-copy beside the archive. Every five minutes, it sends the new points to the
# remote `copy` of rclone.conf. The options go to `docker service create`.
schedule_copies() {
  local manager config script
  _quorate_has_backups && manager=$(docker info -f '{{.Swarm.NodeID}}') && config=$(_quorate_secret rclone rclone.conf) &&
    script=$(cat "$_quorate_folder/../copy-archive.sh") || return
  # With this file, the alert fires even if the service never starts.
  docker run --rm --network none --no-healthcheck -v quorate-backups:/data --entrypoint sh "${QUORATE_IMAGE:?export it first}" \
    -c ': >>/data/.copied' || return
  # The user is that of Quorate's image, who owns the archive.
  docker service create --name quorate-copy --detach --with-registry-auth --constraint "node.id==$manager" \
    --restart-condition any --restart-delay 5m --log-driver json-file --log-opt max-size=20m --log-opt max-file=5 \
    --init --read-only --cap-drop ALL --user 1000:1000 --mount type=tmpfs,target=/tmp --mount source=quorate-backups,target=/archive \
    --secret "source=$config,target=rclone.conf" -e RCLONE_CONFIG=/run/secrets/rclone.conf --entrypoint sh "$@" \
    "$QUORATE_COPY_IMAGE" -c "$script" copy-archive.sh send /archive
}

# fetch_copy [OPTION…]: downloads the copy into the volume quorate-fetched, for `quorate restore /copy`. The options go to `docker run`.
fetch_copy() {
  local script
  script=$(cat "$_quorate_folder/../copy-archive.sh") || return
  docker run --rm -i --init --mount type=tmpfs,target=/tmp --mount source=quorate-fetched,target=/copy -e RCLONE_CONFIG=/tmp/rclone.conf \
    --entrypoint sh "$@" "$QUORATE_COPY_IMAGE" -c "cat >/tmp/rclone.conf || exit; $script" copy-archive.sh fetch /copy \
    <"${QUORATE_CREDENTIALS:?export it first}/rclone.conf"
}

# Docker would create a missing volume, and so show an empty archive on the wrong manager.
_quorate_has_backups() {
  docker volume inspect quorate-backups >/dev/null </dev/null ||
    { echo 'This host has no archive. Use the manager on which `schedule_backups` was run.' >&2 && return 1; }
}

# Prints the name of the secret that holds a file of the credentials, and creates the secret if the file has changed.
_quorate_secret() {
  local file=${QUORATE_CREDENTIALS:?export it first}/$2 digest name
  digest=$(sha256sum <"$file") || return
  name=quorate-$1-${digest:0:12}
  docker secret inspect "$name" >/dev/null 2>&1 </dev/null || docker secret create "$name" - <"$file" >/dev/null || return
  echo "$name"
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
  echo "The update of zone $1 ended as $2. Run \`docker service ps --no-trunc quorate-$1_node\` and \`docker service logs quorate-$1_node\` to see why." >&2
  return 1
}
