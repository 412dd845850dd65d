#!/usr/bin/env bash
# Uses the command line and HTTP as they were at 7ea5f26. Needs TRANDB_ADDR and HTTP, and an empty database.
set -euo pipefail

exits() {
    local expected=$1 code=0
    shift
    "$@" >/dev/null || code=$?
    [ "$code" = "$expected" ]
}
http() { curl --silent --show-error --fail --max-time 60 "$@"; }

[ "$(trandb --yes health | sed -n 1p)" = healthy ]
version=$(trandb -y --timeout 30s put user/1 Ada --if-absent)
[ "$(trandb get user/1 --yes --keyspace default)" = Ada ]
[ "$(trandb exists user/1)" = "$version" ]
exits 1 trandb put user/1 Bob --if-absent
trandb put user/1 Grace --if-version "$version"
[ "$(trandb get user/1 --at "$version")" = Ada ]
printf '\377' | trandb put user/2 -
[[ $(trandb get user/2 -o json) == *'"value_hex": "ff"'* ]]
[ "$(trandb scan --prefix user/ --all --keys-only -o csv | cut -d, -f1 | xargs)" = "key user/1 user/2" ]
trandb delete user/2 -y
exits 1 trandb get user/2
exits 2 trandb get

printf 'begin snapshot\nput cart/1 full\ncommit\n' | trandb repl
[ "$(trandb get cart/1)" = full ]

[[ $(trandb cluster nodes -o csv) == id,state,leads,native,http,peer* ]]
[[ $(trandb cluster partitions -o csv) == id,leader,term,applied,replicas,* ]]
[[ $(trandb health -o json) == *'"healthy": true'* ]]
trandb cluster status
trandb cluster verify
trandb checkpoint --yes
trandb completions bash >/dev/null

http -X PUT --data-binary world "http://$HTTP/keys/hello"
[ "$(http "http://$HTTP/keys/hello")" = world ]
[[ $(http "http://$HTTP/keys?prefix=he&limit=10") == *'"key":"hello","value":"world"'* ]]
http "http://$HTTP/batch" --data '{"ops": [{"op": "put", "key": "order/1", "value": "paid"}, {"op": "delete", "key": "cart/1"}]}'
http -X DELETE "http://$HTTP/keys/hello"
http "http://$HTTP/readyz"
[[ $(http "http://$HTTP/metrics") == *trandb_requests_total* ]]
