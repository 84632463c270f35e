#!/usr/bin/env bash
# Erase deleted values from the disks.
#
# Run this at the root of a clone, beside the cluster of `npm start`. Lines that begin with `#>` show the output.

quorate() { npm run -s quorate -- "$@"; }

# A deleted or overwritten value stays readable in the members' files until they happen to be rewritten:
curl -s -X PUT http://127.0.0.1:7480/v1/kv/patients/ada -d 'allergic to penicillin'
curl -s -X DELETE http://127.0.0.1:7480/v1/kv/patients/ada
grep -rqs penicillin .quorate && echo 'still on disk'
#> still on disk

# Compact the cluster. The members sync, and then rewrite their files one at a time while they keep serving:
quorate repair --compact
grep -rqs penicillin .quorate || echo 'gone'
#> …
#> deleted, overwritten and expired values are erased from all members' files
#> gone

# docs/operations/security.md#erasing-deleted-values lists what this does not erase.
