#!/usr/bin/env bash
# Undo one deploy from a backup. With an archive, `quorate undo` does this while the writers go on.
#
# Run this at the root of a clone, beside the cluster of `npm start`. Lines that begin with `#>` show the output.

quorate() { npm run -s quorate -- "$@"; }

# Take a backup before the deploy. In this example, the deploy then changes, deletes and adds a key under `eu/`, and a
# customer writes a key elsewhere:
tariffs=http://127.0.0.1:7480/v1/kv/tariffs
curl -s -o /dev/null -X PUT http://127.0.0.1:7480/v1/buckets/tariffs -d '{"conflict": "lww"}'
curl -s -X PUT $tariffs/eu%2Ftea -d 3
curl -s -X PUT $tariffs/eu%2Fcoffee -d 4
quorate backup before.backup --bucket tariffs --quiet >/dev/null

curl -s -X PUT $tariffs/eu%2Ftea -d 300
curl -s -X DELETE $tariffs/eu%2Fcoffee
curl -s -X PUT $tariffs/eu%2Ftest -d 0
curl -s -X PUT $tariffs/us%2Ftea -d 5

# Stop the writers of those keys, and see what a rollback would do:
quorate restore before.backup --bucket tariffs --prefix eu/ --overwrite --prune --dry-run --quiet
#> 2 of 2 keys would be restored into 1 bucket; nothing was changed
#>   1 to add: "eu/coffee"
#>   1 to replace: "eu/tea"
#>   0 to keep with another value
#>   1 to delete: "eu/test"
#>   0 unchanged
#>   0 expired, 0 would fail

# Then do it. Without `--yes`, the command asks first. If it is interrupted, run it again.
quorate restore before.backup --bucket tariffs --prefix eu/ --overwrite --prune --yes --quiet
curl -s -w '\n' $tariffs/eu%2Ftea $tariffs/us%2Ftea
#> …
#> 1 added, 1 replaced, 1 deleted
#> 3
#> 5

# To look at the old values beside the new ones instead, restore them with `--bucket tariffs --into tariffs-before`.
