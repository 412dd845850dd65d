#!/usr/bin/env bash
# Uses the command line and HTTP as they were at 7e9e899. Needs TRANDB_ADDR, TRANDB_PG and HTTP, and an empty database.
set -euo pipefail

exits() {
    local expected=$1 code=0
    shift
    "$@" >/dev/null || code=$?
    [ "$code" = "$expected" ]
}
http() { curl --silent --show-error --fail --max-time 60 "$@"; }

[ "$(trandb increment visits 5)" = 5 ]
[ "$(trandb append journal rain)" = 4 ]
trandb put session ada --ttl 30m
[[ $(http --include "http://$HTTP/keys/session") == *x-trandb-ends:* ]]
[ "$(printf 'put stock/1 10\nget stock/1\n' | trandb | sed -n 2p)" = 10 ]

trandb keyspace create orders --placement prefix --separator /
printf 'key,value\nshop/1,"a,b"\n' >old.csv
printf '{"key":"shop/2","value_base64":"Yw=="}\n' >old.jsonl
printf 'id,name,age\nshop/3,Ann,30\n' >people.csv
for file in old.csv old.jsonl people.csv; do
    trandb import "$file" --keyspace orders --on-conflict skip
done
[ "$(trandb get shop/3 --keyspace orders)" = '{"name":"Ann","age":"30"}' ]
[ "$(trandb export --keyspace orders --prefix shop/2)" = '{"key":"shop/2","value":"c"}' ]
cp old.csv new.csv
exits 2 trandb export new.csv --keyspace orders
trandb export new.csv --keyspace orders --prefix shop/1 --yes
cmp old.csv new.csv
exits 2 trandb keyspace drop orders
trandb keyspace drop orders -y

trandb sql -c "CREATE TABLE t (id int PRIMARY KEY, name text); INSERT INTO t VALUES (1, 'one')"
printf "INSERT INTO t VALUES (2, 'two');\nINSERT INTO t VALUES (1, 'again');\n" >both.sql
exits 1 trandb sql -f both.sql
[ "$(echo 'SELECT * FROM t' | trandb sql -o csv | xargs)" = "id,name 1,one" ]

trandb cert create --dir certs --hosts db1 --client ada --days 30
[ "$(echo certs/*)" = "certs/ca.key certs/ca.pem certs/client.key certs/client.pem certs/node.key certs/node.pem" ]
[[ $(trandb cluster partitions -o csv) == id,leader,term,applied,replicas,voters,start,keyspace* ]]
[[ $(trandb health) == healthy*'take reads and writes'* ]]
[[ $(http "http://$HTTP/metrics") == *trandb_process_cpu_seconds* ]]
