#!/usr/bin/env bash
# Give each tenant a bucket with a quota, and a token with a rate.
#
# Run this at the root of a clone, beside the cluster of `npm start`. Lines that begin with `#>` show the output.

quorate() { npm run -s quorate -- "$@"; }

# Scopes name buckets and not keys, so nodes can keep tenants apart only if each has its own bucket. To try it, start
# a node that requires tokens:
quorate token create --auth-file tenants.json --name ops --scope admin > ops.token
npm run -s quorate -- start --memory --port 7530 --peer-port 7531 --auth-file tenants.json < /dev/null > node.log 2>&1 &
node=$!
until curl -sf http://127.0.0.1:7530/readyz > /dev/null; do sleep 0.2; done
#> created the token ops; only its hash is stored, so it cannot be shown again

# Create each tenant's bucket, and a token for only that bucket. The quota limits its share of memory and disks, and the
# rate its share of each node's time. Both are tiny here. In a cluster, copy the auth file to every node:
ask() {
  curl -s -o /dev/null -w '%{http_code}\n' -H "Authorization: Bearer $(cat $1.token)" "${@:3}" http://127.0.0.1:7530/v1/$2
}
for tenant in acme globex; do
  ask ops buckets/tenant-$tenant -X PUT -d '{"conflict": "atomic", "quotaBytes": "256KiB"}'
  quorate token create --auth-file tenants.json --name $tenant --scope write:tenant-$tenant --rate 100 > $tenant.token
done
until ask globex whoami -f > /dev/null; do sleep 0.2; done
#> 200
#> created the token acme; only its hash is stored, so it cannot be shown again
#> 200
#> created the token globex; only its hash is stored, so it cannot be shown again

# A program keeps one client for each tenant, from `connect(urls, { token })`. No other tenant can read what it writes:
ask acme kv/tenant-acme/plan -X PUT -d gold
ask acme kv/tenant-acme/plan
ask globex kv/tenant-acme/plan
#> 201
#> 200
#> 403

# A large write succeeds, and the token pays for it afterwards. Until then, that tenant's large calls get 429 with
# `Retry-After`, and its small calls still work:
head -c 786432 /dev/zero > large.bin
ask acme kv/tenant-acme/large -X PUT --data-binary @large.bin
ask acme kv/tenant-acme/copy -X PUT --data-binary @large.bin
ask acme kv/tenant-acme/plan
ask globex kv/tenant-globex/plan -X PUT -d silver
#> 201
#> 429
#> 200
#> 201

# The bucket is now above its quota, so that tenant gets 507 for a new key. It can still read and delete:
patiently() { while code=$(ask "$@"); [ $code = 429 ]; do sleep 0.2; done; echo $code; }
patiently acme kv/tenant-acme/copy -X PUT --data-binary @large.bin
ask globex kv/tenant-globex/order -X PUT -d tea
patiently acme kv/tenant-acme/large -X DELETE
#> 507
#> 201
#> 204

# When a tenant leaves, revoke its token first, because a late write would create the bucket again:
quorate token revoke acme --auth-file tenants.json
while ask acme whoami -f > /dev/null; do sleep 0.2; done
ask ops buckets/tenant-acme -X DELETE
kill $node; wait $node
#> revoked the token acme; nodes that read this file refuse it within seconds
#> 204
