#!/usr/bin/env bash
# Move a live bucket to another `n`.
#
# Run this at the root of a clone, beside the cluster of `npm start`. Lines that begin with `#>` show the output.

quorate() { npm run -s quorate -- "$@"; }

# A bucket's `n` cannot change. From three hosts on, the cluster's status names the durable buckets that have one copy:
quorate bucket notes n=1 > /dev/null
curl -s -X PUT http://127.0.0.1:7480/v1/kv/notes/first -d early
quorate cluster 2>&1 | grep -o 'The durable.*hosts'
#> The durable bucket "notes" has only one copy of each key (n=1), although there are 5 hosts

# Give the bucket a change feed, and create an empty standby in the same mode, which only a mirror may write. Then mirror
# into that while the applications keep writing, until the mirror says that it has caught up:
quorate bucket notes changesSeconds=1d > /dev/null
quorate bucket notes-3 n=3 standby=true > /dev/null
npm run -s quorate -- mirror --bucket notes --into notes-3 < /dev/null > mirror.log 2>&1 &
until grep -qs 'caught up' mirror.log; do sleep 0.2; done
curl -s -X PUT http://127.0.0.1:7480/v1/kv/notes/second -d late

# Stop the writers, and then the mirror. A last run with `--once` exits with 0 when the new bucket has every strict
# write. Otherwise it names the obstacle, and exits with 1.
kill $! && wait $!
quorate mirror --bucket notes --into notes-3 --once > mirror.log 2>&1 && quorate keys notes-3 | sort
#> 2 keys
#> first
#> second

# Open the new bucket to the applications. From then on it refuses the mirror, even one that a supervisor restarts:
quorate bucket notes-3 standby=false > /dev/null
quorate mirror --bucket notes --into notes-3 --once 2>&1 | grep -o 'is not a standby'
#> is not a standby

# Start the applications with the new name. Contexts, ETags and feed cursors do not carry over, and the new bucket has a
# feed only if you give it one. For a Redis database, first restart the nodes with `--resp-databases 0=notes-3`. Last,
# delete the old bucket:
quorate bucket notes --delete --yes
#> deleted the bucket "notes"

# Counters, sets and maps cannot be mirrored. Stop their writers, take a backup, and use `restore --into`.
