#!/bin/sh
# Keeps a copy of an archive in the rclone remote `copy`, which is a crypt over S3. See docs/operations/production.md#keep-a-copy-elsewhere.
#
#   copy-archive.sh send DIRECTORY    adds the new points to the copy, and then drops its old ones
#   copy-archive.sh fetch DIRECTORY   downloads the copy, for `quorate restore DIRECTORY`
#
# `rclone sync` would pass on the loss of the directory, and deleting by age would empty the copy of an archive that has stalled.
# So a file is sent once and never replaced, and the copy's age is counted in days that have a full backup. Old points go only
# after a new one has arrived that lacks no key or bucket. A point's description arrives after all files that the point needs,
# and leaves before them. Each described point thus restores, wherever a run stops.
set -eu
export LC_ALL=C
usage='usage: copy-archive.sh send|fetch DIRECTORY'
action=${1:?$usage} directory=${2:?$usage}
NAME='[0-9]{9}-[0-9]{8}T[0-9]{6}Z\.(backup|diff)'
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() { echo "$*" >&2 && exit 1; }
# needs: prints the files that the descriptions on stdin need.
needs() { gzip -dc | grep -Eo "\"$NAME\",\"sha256\"" | cut -d '"' -f 2; }
# without LIST: prints the lines of stdin that the list lacks.
without() { awk -v list="$work/$1" 'BEGIN { while ((getline line <list) > 0) has[line] } !($0 in has)'; }
# on LIST ARGUMENT…: runs rclone on the files of a list.
on() { list=$work/$1 && shift && if [ -s "$list" ]; then rclone "$@" --files-from "$list" --no-traverse; fi; }
# The status 3 means that the copy has no file yet.
list_copy() { rclone lsf copy: >"$work/listing" || [ $? -eq 3 ]; grep -Ex "$NAME(\.point)?" "$work/listing" | sort >"$work/there"; }

send() {
  # `quorate archive` serves the time in this file as a metric. While the file is empty, no copy has succeeded.
  [ -e "$directory/.copied" ] || : >"$directory/.copied"
  ls "$directory" >"$work/listing"
  grep -Ex "$NAME" "$work/listing" >"$work/here" || fail "$directory has no point, so the copy stays as it is. Check quorate archive."
  newest=$(tail -n 1 "$work/here")

  list_copy
  for file in $(without there <"$work/here"); do
    if gzip -t <"$directory/$file"; then echo "$file"; else echo "$file is damaged or gone, and is not sent." >&2; fi
  done >"$work/files"
  on files copy --ignore-existing "$directory" copy:

  list_copy
  mkdir "$work/points"
  for file in $(sed 's/$/.point/' "$work/here" | without there); do
    cp "$directory/$file" "$work/points/" && gzip -t <"$work/points/$file" || continue
    needs <"$work/points/$file" >"$work/chain"
    if [ -s "$work/chain" ] && [ -z "$(without there <"$work/chain")" ]; then echo "$file"; fi
  done >"$work/descriptions"
  on descriptions copy --ignore-existing --check-first --order-by name "$work/points" copy:

  list_copy
  last=$(sed -n 's/\.point$//p' "$work/there" | tail -n 1)
  grep -qxF "$newest.point" "$work/there" || fail "The point $newest was not copied, because a file of it is missing or damaged."
  [ "$last" = "$newest" ] ||
    fail "The copy has $last, which a restore would prefer to $newest. Give this archive another folder in rclone.conf."
  gzip -dc <"$directory/$newest.point" >"$work/newest"
  grep -q '"isComplete":true' "$work/newest" || fail "The point $newest may lack keys, so no older one leaves the copy."
  ! grep -qF '"leftOut":[' "$work/newest" || fail "The point $newest lacks an unreadable bucket, so no older one leaves the copy."
  echo "$newest" | cut -c 11-26 >"$directory/.copied.new" && mv -f "$directory/.copied.new" "$directory/.copied"
  if grep -qxF "$newest.point" "$work/descriptions"; then drop; fi
}

# A day is a full backup with a new date, and the points up to the next one, which need no file of another day. It stays whole for
# the archive's --keep-all, and while the directory has one of its differences. Its full backups stay for --keep, and while the
# directory has them.
drop() {
  setting() { grep -Eo "\"$1\":[0-9]+" "$work/newest" | cut -d : -f 2 | grep .; }
  all_ms=$(setting keepAllMs)
  daily_ms=$(setting keepMs)
  awk -v all_ms="$all_ms" -v daily_ms="$daily_ms" '
    { name = $0; sub(/\.point$/, "", name); date = substr(name, 11, 8) }
    FILENAME == ARGV[1] { here[name]; next }
    /backup\.point$/ && !(date in dates) { dates[date]; today++ }
    { files[++count] = $0; names[count] = name; day[name] = today + 0 }
    /diff/ && (name in here) { held[today + 0] }
    END {
      for (at = 1; at <= count; at++) {
        name = names[at]
        age_ms = (today - day[name] - 1) * 86400000
        if (!(name in here) && !(day[name] in held) && age_ms >= all_ms && (name ~ /diff/ || age_ms >= daily_ms)) print files[at]
      }
    }' "$work/here" "$work/there" >"$work/old"
  sed -n '/\.point$/p' "$work/old" >"$work/descriptions"
  on descriptions delete copy:
  without descriptions <"$work/old" >"$work/files"
  on files delete copy:
}

fetch() {
  list_copy
  grep '\.point$' "$work/there" >"$work/descriptions" || fail 'The copy has no point. Check the folder and the password in rclone.conf.'
  [ -d "$directory" ] || mkdir -m 700 "$directory"
  on descriptions copy copy: "$directory"
  (cd "$directory" && xargs cat <"$work/descriptions") | needs | sort -u >"$work/files"
  on files copy copy: "$directory"
}

case $action in
  send | fetch) "$action" ;;
  *) fail "$usage" ;;
esac
