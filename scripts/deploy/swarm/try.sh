#!/usr/bin/env bash
# Follows docs/operations/swarm.md on five hosts with the functions of quorate.sh: it forms a cluster of three hosts, gives each a second
# process, archives it and brings a key back, grows it to five, upgrades it, replaces one host and removes another, while a client keeps
# writing with a token over TLS. It passes if every acknowledged write can be read at the end, and removes what it made.
#
# By default the hosts are privileged docker:dind containers on the local engine; without an engine the script is skipped.
#
#   TRY_HOSTS             five engines to use instead (`unix:///…` or `tcp://…`), in no swarm, each with an image quorate:try
#   TRY_ADVERTISE         the address that the first host advertises to the swarm
#   TRY_NETWORK_OPTIONS   options for the overlay network, such as `--opt encrypted`
#   TRY_COPY_IMAGE        an image with rclone and a shell on the first of TRY_HOSTS. Without it, those hosts skip the archive's copy.
#   TRY_PREVIOUS_IMAGE    an image of the previous release on all of TRY_HOSTS. The cluster then starts on it without tokens or TLS, and
#                         is first upgraded, rolled back, upgraded again and secured.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

read -ra engines <<<"${TRY_HOSTS:-}"
read -ra network_options <<<"${TRY_NETWORK_OPTIONS:-}"
if [ ${#engines[@]} -eq 0 ] && ! docker info >/dev/null 2>&1; then
  echo 'skipped: no Docker engine answers'
  exit 0
fi
[ ${#engines[@]} -eq 0 ] || [ ${#engines[@]} -eq 5 ] || { echo 'TRY_HOSTS must name five engines' >&2; exit 2; }

export QUORATE_IMAGE=quorate:try QUORATE_MEMORY_BYTES_MAX=1GiB QUORATE_MEMORY_LIMIT=2G
unset QUORATE_PROCESSES QUORATE_ZONES QUORATE_STACK_FILE QUORATE_CREDENTIALS QUORATE_URL QUORATE_PEER_ENCRYPTION QUORATE_ALLOW_PLAIN_HTTP
unset QUORATE_SECRET_ROLLOUT QUORATE_INSECURE
QUORATE_COPY_IMAGE=${TRY_COPY_IMAGE:-}
source ./quorate.sh

# on N ARGUMENT…: runs the docker client of host N.
on() {
  local n=$1
  shift
  if [ ${#engines[@]} -gt 0 ]; then
    command docker -H "${engines[n - 1]}" "$@"
  else
    command docker exec -i -e QUORATE_ZONE -e QUORATE_EXPECT -e QUORATE_IMAGE -e QUORATE_MEMORY_BYTES_MAX -e QUORATE_MEMORY_LIMIT \
      -e QUORATE_PROCESSES -e QUORATE_TOKEN -e QUORATE_AUTH_SECRET -e QUORATE_CERT_SECRET -e QUORATE_KEY_SECRET "quorate-try-$n" docker "$@"
  fi
}
# From here on, and in quorate.sh, `docker` is the manager and `command docker` is the local engine.
docker() { on 1 "$@"; }
# Containers started with -i would wait on a terminal.
exec </dev/null

say() { printf '%(%T)T  %s\n' -1 "$*"; }

fail() {
  echo "failed: $*" >&2
  quorate cluster || true
  docker service ls || true
  exit 1
}

# until_true SECONDS WHAT COMMAND…
until_true() {
  local deadline=$((SECONDS + $1)) what=$2
  shift 2
  until "$@" >/dev/null 2>&1; do
    ((SECONDS <= deadline)) || fail "timed out waiting until $what"
    sleep 1
  done
  say "$what"
}

clean_up() {
  say 'cleaning up'
  rm -rf "$QUORATE_CREDENTIALS"
  for n in 1 2 3 4 5; do
    if [ ${#engines[@]} -eq 0 ]; then
      command docker rm -fv "quorate-try-$n"
    else
      on "$n" swarm leave --force
      on "$n" ps -aq --filter ancestor=quorate:try | xargs -r docker -H "${engines[n - 1]}" rm -f
      on "$n" ps -aq --filter name=quorate-try-s3 --filter name=quorate-copy | xargs -r docker -H "${engines[n - 1]}" rm -f
      on "$n" volume rm -f quorate-data quorate-backups quorate-fetched
      on "$n" rmi quorate:next
    fi
  done >/dev/null 2>&1 || true
  [ ${#engines[@]} -gt 0 ] || command docker network rm quorate-try >/dev/null 2>&1 || true
}

# The clean-up dissolves the swarm and deletes the data volumes, so hosts that already have either are refused.
for ((n = 1; n <= ${#engines[@]}; n++)); do
  state=$(on "$n" info -f '{{.Swarm.LocalNodeState}}')
  if [ "$state" != inactive ] || on "$n" volume ls -q | grep -Eqx 'quorate-(data|backups|fetched)'; then
    echo "${engines[n - 1]} is in a swarm or has a volume quorate-data, quorate-backups or quorate-fetched. TRY_HOSTS must name unused engines." >&2
    exit 2
  fi
done
QUORATE_CREDENTIALS=$(mktemp -d)
trap clean_up EXIT

# ── five hosts with the image ─────────────────────────────────────────────────────────────────────────────────────────
if [ ${#engines[@]} -eq 0 ]; then
  command docker build -q -t quorate:try ../../..
  command docker network create quorate-try >/dev/null
  for n in 1 2 3 4 5; do
    command docker run -d --privileged --name "quorate-try-$n" --hostname "host-$n" --network quorate-try -e DOCKER_TLS_CERTDIR= \
      docker:dind >/dev/null
  done
  for n in 1 2 3 4 5; do until_true 60 "host-$n has an engine" on "$n" info; done
  for n in 1 2 3 4 5; do command docker save quorate:try | on "$n" load -q >/dev/null; done
  command docker cp stack.yml quorate-try-1:/stack.yml
  QUORATE_STACK_FILE=/stack.yml
fi
for n in 1 2 3 4 5; do on "$n" tag quorate:try quorate:next; done

docker swarm init --dispatcher-heartbeat 20s ${TRY_ADVERTISE:+--advertise-addr "$TRY_ADVERTISE"} >/dev/null
join_token=$(docker swarm join-token -q worker)
address=$(docker info -f '{{(index .Swarm.RemoteManagers 0).Addr}}')
for n in 2 3 4 5; do on "$n" swarm join --token "$join_token" "$address" >/dev/null; done
mapfile -t hosts < <(for n in 1 2 3 4 5; do on "$n" info -f '{{.Name}}'; done)
zones=(a b c a b)

# ── three nodes ───────────────────────────────────────────────────────────────────────────────────────────────────────
docker network create --driver overlay --attachable "${network_options[@]}" quorate >/dev/null
head -c 32 /dev/urandom | base64 | docker secret create quorate - >/dev/null
certificate
QUORATE_TOKEN=$(token create --name ops --scope admin)
export QUORATE_TOKEN
load_token=$(token create --name load --scope write:try)

label() { retry docker node update --label-add "quorate=${zones[$1 - 1]}" "${hosts[$1 - 1]}" >/dev/null; }
has_members() {
  local cluster
  cluster=$(quorate cluster --json) || return 1
  [ "$(grep -o '"storage"' <<<"$cluster" | wc -l)" -eq "$1" ] && grep -Eq '"change": ?null' <<<"$cluster" &&
    ! grep -Eq '"status": ?"(unreachable|filling|joining|leaving)"' <<<"$cluster"
}

form() {
  for zone in a b c; do QUORATE_EXPECT=3 deploy "$zone" --resolve-image never >/dev/null; done
  until_true 300 'three nodes form a cluster' has_members 3
}

# start_load URL PREFIX: a write without a context would be a sibling of an earlier one, so each load has keys of its own.
start_load() {
  QUORATE_TOKEN=$load_token docker run -d --name quorate-load --no-healthcheck --network quorate -e QUORATE_TOKEN -e QUORATE_URL="$1" \
    -e KEY_PREFIX="$2" -e QUORATE_TLS_CA="$(cat "$QUORATE_CREDENTIALS/ca.pem")" --entrypoint node quorate:try \
    --input-type=module-typescript -e "$(cat load.ts)" >/dev/null
}

check_load() {
  docker stop -t 600 quorate-load >/dev/null
  docker logs quorate-load
  [ "$(docker inspect -f '{{.State.ExitCode}}' quorate-load)" -eq 0 ] || fail 'writing, or reading back the acknowledged writes'
  docker rm quorate-load >/dev/null
}

secure_an_open_stack() {
  local open=$QUORATE_CREDENTIALS/open.yml
  local -x QUORATE_URL=http://quorate:7480
  grep -Ev '^ +QUORATE_(AUTH_FILE|TLS_CERT|TLS_KEY):' stack.yml >"$open"
  QUORATE_INSECURE=true QUORATE_IMAGE=$TRY_PREVIOUS_IMAGE QUORATE_STACK_FILE=$open form
  start_load "$QUORATE_URL" open
  upgrade --no-resolve-image >/dev/null || fail 'upgrading the open stack'
  say 'the open stack is upgraded'
  QUORATE_IMAGE=$TRY_PREVIOUS_IMAGE upgrade --no-resolve-image >/dev/null || fail 'rolling the open stack back'
  say 'the open stack is rolled back'
  upgrade --no-resolve-image >/dev/null || fail 'upgrading the open stack again'
  QUORATE_ALLOW_PLAIN_HTTP=true redeploy --resolve-image never >/dev/null || fail 'securing the open stack'
  say 'the stack is upgraded again, and has tokens'
  check_load
}

for n in 1 2 3; do label "$n"; done
if [ -n "${TRY_PREVIOUS_IMAGE:-}" ]; then secure_an_open_stack; else form; fi
[ "$(quorate cluster --json | grep -Eo '"linkEncrypted": ?true' | wc -l)" -eq 2 ] || fail 'encrypting the links'
[[ $(QUORATE_TOKEN='' quorate cluster 2>&1) == *unauthenticated* ]] || fail 'refusing a client without a token'

quorate bucket saved conflict=atomic >/dev/null
quorate put saved hello 'good day' >/dev/null
token create --name backup --scope 'read:*' | docker secret create backup-token - >/dev/null
docker secret create quorate-ca - <"$QUORATE_CREDENTIALS/ca.pem" >/dev/null

start_load https://quorate:7480 secure

QUORATE_EXPECT='' QUORATE_PROCESSES=2 redeploy --resolve-image never >/dev/null || fail 'the redeployment'
until_true 300 'three hosts run two processes each, without QUORATE_EXPECT' has_members 6

# ── an archive, an undo and a restore ─────────────────────────────────────────────────────────────────────────────────
now() { date -u +%FT%T.%3NZ; }
is_saved() { [ "$(quorate get saved hello --value)" = 'good day' ]; }
schedule_backups --no-resolve-image >/dev/null
until_true 300 'the archive has a point' quorate history /archive
# reports METRIC: whether the archive serves a time above 0.
reports() {
  local metrics
  metrics=$(docker run --rm --network quorate --entrypoint node quorate:try --input-type=module \
    -e 'console.log(await (await fetch("http://quorate-archive:7479/metrics")).text())') && grep -q "^$1 [1-9]" <<<"$metrics"
}
reports quorate_archive_last_point_timestamp_seconds || fail "reporting the archive's last point"

copy_and_restore() {
  docker run -d --name quorate-try-s3 --network quorate --entrypoint sh "$QUORATE_COPY_IMAGE" \
    -c 'mkdir -p /tmp/s3/try && exec rclone serve s3 /tmp/s3 --addr :9000 --auth-key try,secret' >/dev/null
  printf '%s\n' '[s3]' 'type = s3' 'provider = Other' 'endpoint = http://quorate-try-s3:9000' 'access_key_id = try' \
    'secret_access_key = secret' '[copy]' 'type = crypt' 'remote = s3:try/quorate' \
    "password = $(openssl rand -base64 32 | docker run --rm -i "$QUORATE_COPY_IMAGE" obscure -)" >"$QUORATE_CREDENTIALS/rclone.conf"
  schedule_copies --no-resolve-image --network quorate --endpoint-mode dnsrr --restart-delay 10s >/dev/null
  until_true 300 'the copy has a point' reports quorate_archive_last_copied_timestamp_seconds
  docker service rm quorate-copy >/dev/null
  quorate delete saved hello >/dev/null
  fetch_copy --network quorate && quorate restore /copy --bucket saved && is_saved || fail 'restoring from S3'
  docker rm -f quorate-try-s3 >/dev/null
  docker volume rm quorate-fetched >/dev/null
  say 'a deleted key is restored from the copy in S3'
}
if [[ ${#engines[@]} -eq 0 || -n ${TRY_COPY_IMAGE:-} ]]; then copy_and_restore; else say 'skipped the copy in S3: set TRY_COPY_IMAGE'; fi

# The last point may be from the moment in which the key was deleted.
quorate archive /archive --once >/dev/null || fail 'asking the archive for a point'
before=$(now)
quorate delete saved hello >/dev/null
quorate undo /archive --from "$before" --to now --bucket saved --yes && is_saved || fail 'undoing a deletion'
say 'a deletion is undone'

quorate put saved hello 'bad day' >/dev/null
keys=$(quorate history /archive saved --keys --from "$before" --to now) && [ "$keys" = hello ] || fail 'listing the changed keys'
quorate undo /archive --from "$before" --to now --bucket saved --keys-from - --yes <<<"$keys" && is_saved || fail 'undoing a listed key'
say 'a listed key is undone'

quorate delete saved hello >/dev/null
quorate restore /archive --at "$before" --bucket saved && is_saved || fail 'restoring a point'
docker service rm quorate-archive >/dev/null

quorate delete saved hello >/dev/null
first=$(backups | grep -Eo '[0-9]+-[0-9TZ]+\.backup$' | tail -1)
backups "$first" >"$QUORATE_CREDENTIALS/copy.backup"
quorate restore - --bucket saved <"$QUORATE_CREDENTIALS/copy.backup" && is_saved || fail 'restoring the copy of a daily point'
say 'a deleted key is restored from a point, and from a copy'

# ── five hosts, an upgrade, three hosts ───────────────────────────────────────────────────────────────────────────────
for n in 4 5; do label "$n"; done
until_true 300 'the cluster has five hosts' has_members 10

QUORATE_IMAGE=quorate:next
upgrade --no-resolve-image >/dev/null || fail 'the upgrade'
until_true 300 'five hosts are upgraded' has_members 10

upgrade --no-resolve-image >/dev/null || fail 'repeating the upgrade'
for zone in a b c; do
  images=$(docker service inspect -f '{{.PreviousSpec.TaskTemplate.ContainerSpec.Image}} {{.Spec.TaskTemplate.ContainerSpec.Image}}' "quorate-${zone}_node")
  [ "$images" = 'quorate:try quorate:next' ] || fail "the previous and current images of zone $zone are $images"
done
say 'repeating the upgrade keeps the rollback target'

leave "${hosts[4]}" >/dev/null || fail 'leaving'
until_true 300 'a host has left' has_members 8

is_stopped() { [ -z "$(on "$1" ps -q --filter volume=quorate-data)" ]; }
# stop N: stops the node of a host without a handover.
stop() {
  retry docker node update --label-rm quorate "${hosts[$1 - 1]}" >/dev/null
  until_true 120 "${hosts[$1 - 1]} has stopped" is_stopped "$1"
}
wipe() {
  local container
  for container in $(on "$1" ps -aq --filter volume=quorate-data); do on "$1" rm "$container"; done
  on "$1" volume rm quorate-data
}

until_true 120 "${hosts[4]} is empty" wipe 5
stop 2
replace "${hosts[1]}" "${hosts[4]}" >/dev/null || fail 'replacing a host'
label 5
until_true 300 'a dead host is replaced' has_members 8

stop 4
remove "${hosts[3]}" >/dev/null || fail 'removing a host'
until_true 300 'a dead host is removed' has_members 6

check_load
say 'passed'
