#!/usr/bin/env bash
# Delete one tenant.
#
# Run this at the root of a clone, beside the cluster of `npm start`. Lines that begin with `#>` show the output.

quorate() { npm run -s quorate -- "$@"; }

# If tenants share a bucket, delete by prefix. End the prefix with your separator, because `acme` alone would also match
# `acme-labs`. Count the keys first:
invoices=http://127.0.0.1:7480/v1/kv/invoices
for key in acme:1 acme:2 acme-labs:1; do curl -s -X PUT $invoices/$key -d paid; done
quorate delete invoices --prefix acme: --dry-run --quiet
#> would delete 2 keys with the prefix "acme:" in the bucket "invoices"

# Stop the tenant's writers, because a key that is written meanwhile may stay. Then delete the keys. Without `--yes`,
# the command asks first:
quorate delete invoices --prefix acme: --yes --quiet --json
curl -s $invoices
#> {"bucket":"invoices","prefix":"acme:","deleted":2,"dryRun":false,"warnings":[]}
#> {"keys":["acme-labs:1"],"cursor":null,"more":false}

# The delete is not atomic. If it fails, as with too many members down, it says how far it got; run it again for the
# rest.

# A program calls `bucket.deletePrefix('acme:')`, or repeats this request with each `cursor` until that is null. Let
# curl escape the prefix, because a bare `#` or `+` would select other keys:
curl -s -X DELETE -G --data-urlencode 'prefix=acme-labs:' $invoices
#> {"deleted":1,"cursor":null}
