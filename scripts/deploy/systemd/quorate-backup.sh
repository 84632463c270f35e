#!/bin/sh
# Makes a full backup at the start of each week, and a differential one on the other days. It needs QUORATE_URL, QUORATE_TLS_CA and
# QUORATE_TOKEN. Each week has a folder, so a base is deleted only with the backups that need it. The last two weeks are kept, and a run
# that fails deletes nothing.
set -e

# The timer can fire right after boot. So wait up to half an hour for the node, and let --retry-for give the other machines time to start.
curl -fsS -m 10 --retry 900 --retry-delay 2 --retry-all-errors --cacert "$QUORATE_TLS_CA" "$QUORATE_URL/readyz"
backup() { quorate backup --retry-for 10m "$@"; }

cd /var/backups/quorate
week=$(date +%G-W%V) day=$(date +%u)
mkdir -p "$week"
if [ ! -e "$week/full.backup" ]; then
  backup "$week/full.backup"
elif backup "$week/$day.backup" --base "$week/full.backup"; then
  ls ????-W??/full.backup | head -n -2 | cut -d/ -f1 | xargs -r rm -r
elif [ $? -eq 4 ]; then
  # The cluster gave no snapshot or no quorum, so a full backup would be no better. A file that was saved stays.
  exit 4
else
  # The base may be damaged or incomplete.
  backup "$week/$day-full.backup"
  exit 1
fi
