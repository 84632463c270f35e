#!/usr/bin/env bash
# Change a running client's token.
#
# Run this at the root of a clone, beside the cluster of `npm start`. Lines that begin with `#>` show the output.

quorate() { npm run -s quorate -- "$@"; }

# Keep the token in a file. Commands read the one that `QUORATE_TOKEN_FILE` names, and the client and the adapters take
# a function, such as `token: () => readFile('app.token', 'utf8')`. Both ask again after a 401, and repeat the request.

# To try it, start a node that requires tokens, and a watch:
as_app() { QUORATE_TOKEN_FILE=app.token npm run -s quorate -- "$@" --url 127.0.0.1:7530 < /dev/null; }
quorate token create --auth-file auth.json --name app-1 --scope 'write:*' > app.token
npm run -s quorate -- start --memory --port 7530 --peer-port 7531 --auth-file auth.json < /dev/null > node.log 2>&1 &
node=$!
until curl -sf http://127.0.0.1:7530/readyz > /dev/null; do sleep 0.2; done
as_app watch news latest --limit 2 > watch.log &
until [ -s watch.log ]; do sleep 0.2; done
#> created the token app-1; only its hash is stored, so it cannot be shown again

# Create the new token, and wait until every node accepts it. Then replace the clients' file, and revoke the old one
# last:
accepts() { curl -sf -H "Authorization: Bearer $(cat "$1")" http://127.0.0.1:7530/v1/whoami > /dev/null; }
quorate token create --auth-file auth.json --name app-2 --scope 'write:*' > new.token
until accepts new.token; do sleep 0.2; done
cp app.token old.token && mv new.token app.token
quorate token revoke app-1 --auth-file auth.json
while accepts old.token; do sleep 0.2; done
#> created the token app-2; only its hash is stored, so it cannot be shown again
#> revoked the token app-1; nodes that read this file refuse it within seconds

# The watch has gone on with the new token, as feeds, locks and mirrors do:
as_app put news latest rotated > /dev/null 2>&1
wait $! && cut -f 2 watch.log
kill $node
#> (no value)
#> "rotated"

# A Redis client must send `AUTH` again.
