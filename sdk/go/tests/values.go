// Run by the conformance suite, with a node's address.
package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"log"
	"os"
	"reflect"
	"time"

	trandb "trandb/sdk/go"
)

type status uint8

var errStatus = errors.New("no such status")

func (s status) Value() (driver.Value, error) {
	if s != 2 {
		return nil, errStatus
	}
	return "paid", nil
}

type attributes map[string]int

func (a attributes) Value() (driver.Value, error) { return json.Marshal(a) }

func main() {
	ctx := context.Background()
	db, err := trandb.Connect(ctx, trandb.Config{Addresses: os.Args[1:], Timeout: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	midnight := time.Date(2024, 3, 10, 0, 0, 0, 0, time.FixedZone("", 3600))
	id := [16]byte{15: 1}
	for _, c := range []struct {
		expression          string
		parameter, expected any
	}{
		{"7 / $1", 2.0, 3.5},
		{"$1 - interval '1 day' < now()", time.Now(), true},
		{"$1", time.Unix(-1, 999_999_999), time.UnixMicro(-1).UTC()},
		{"$1::date::text", midnight, "2024-03-10"},
		{"$1::date::text", midnight.Add(time.Minute), "2024-03-10"},
		{"date '2024-03-10' = $1", sql.NullTime{Time: midnight, Valid: true}, true},
		{"$1::timestamp::text", &midnight, "2024-03-09 23:00:00"},
		{"(date '2024-03-10' - $1)::text", 36 * time.Hour, "2024-03-08 12:00:00"},
		{"$1", status(2), "paid"},
		{"$1", []status{2}, []any{"paid"}},
		{"$1", (*status)(nil), nil},
		{"$1", sql.NullString{}, nil},
		{"$1", sql.NullString{String: "a", Valid: true}, "a"},
		{"$1", []sql.Null[int32]{{V: 1, Valid: true}, {}}, []any{int64(1), nil}},
		{"$1::jsonb", attributes{"a": 1}, `{"a": 1}`},
		{"$1::jsonb[]", []json.RawMessage{[]byte(`[1,2]`), nil}, []any{"[1, 2]", nil}},
		{"$1::text", json.RawMessage(`{}`), "{}"},
		{"$1::uuid", id, "00000000-0000-0000-0000-000000000001"},
		{"$1::bytea", id, id[:]},
		{"$1", [2]bool{true}, []any{true, false}},
	} {
		result, err := db.Execute(ctx, "select "+c.expression, c.parameter)
		if err != nil || !reflect.DeepEqual(result.Rows[0][0], c.expected) {
			log.Fatalf("%s with %v: %v, %v", c.expression, c.parameter, result, err)
		}
	}

	if _, err := db.Execute(ctx, "select $1", status(0)); !errors.Is(err, trandb.ErrInvalid) || !errors.Is(err, errStatus) {
		log.Fatalf("a failing Value method: %v", err)
	}
}
