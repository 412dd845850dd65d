// The conformance interpreter of the Go SDK.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"strconv"
	"sync"
	"time"

	trandb "trandb/sdk/go"
)

type request struct {
	Op, Key, Value, If, Prefix, Start, End, ID, SQL, Table string
	Keyspace, Database, User, Password, Token, Isolation   string

	Addresses, Columns          []string
	Discovery, Reverse          bool
	Limit                       uint64
	Count                       int
	Steps, Statements, Requests []request
	Params                      [][]string
	Rows                        [][][]string

	Delta       int64  `json:",string"`
	After       uint64 `json:",string"`
	TLSDir      string `json:"tls_dir"`
	PoolSize    int    `json:"pool_size"`
	TimeoutMs   int    `json:"timeout_ms"`
	TTLMs       int    `json:"ttl_ms"`
	CancelMs    int    `json:"cancel_ms"`
	StalenessMs *int   `json:"staleness_ms"`
	IgnoreError bool   `json:"ignore_error"`
}

type object = map[string]any

var (
	db        *trandb.Client
	errCaller = errors.New("the closure failed")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func (r request) bytes() []byte { return must(hex.DecodeString(r.Value)) }

func (r request) keys() trandb.Range {
	return trandb.Range{Prefix: r.Prefix, Start: r.Start, End: r.End}
}

func (r request) options() (options []trandb.WriteOption) {
	if r.TTLMs != 0 {
		options = append(options, trandb.TTL(ms(r.TTLMs)))
	}
	switch r.If {
	case "":
		return options
	case "present":
		return append(options, trandb.IfPresent())
	case "absent":
		return append(options, trandb.IfAbsent())
	}
	return append(options, trandb.IfVersion(must(strconv.ParseUint(r.If, 10, 64))))
}

func (r request) finish() error {
	if r.End == "hold" {
		fmt.Println(`{"ok": "holding"}`)
		time.Sleep(time.Minute)
	}
	if r.End != "commit" {
		return errCaller
	}
	return nil
}

func value(entry *trandb.Entry, err error) (any, error) {
	if entry == nil {
		return nil, err
	}
	return hex.EncodeToString(entry.Value), nil
}

func pairs(entries iter.Seq2[trandb.Entry, error]) (any, error) {
	all := []any{}
	for entry, err := range entries {
		if err != nil {
			return nil, err
		}
		all = append(all, []any{entry.Key, hex.EncodeToString(entry.Value)})
	}
	return all, nil
}

func step(txn *trandb.Txn, r request) (any, error) {
	switch r.Op {
	case "get":
		return value(txn.Get(r.Key))
	case "lock":
		return value(txn.GetForUpdate(r.Key))
	case "put":
		return nil, txn.Put(r.Key, r.bytes(), r.options()...)
	case "delete":
		return nil, txn.Delete(r.Key, r.options()...)
	case "scan":
		return pairs(txn.Scan(r.keys(), trandb.ScanOptions{Reverse: r.Reverse, Limit: r.Limit}))
	}
	old, err := txn.Get(r.Key)
	if err != nil {
		return nil, err
	}
	if old == nil {
		old = new(trandb.Entry)
	}
	return nil, txn.Put(r.Key, append(old.Value, r.bytes()...))
}

func transact(ctx context.Context, r request) (any, error) {
	results, id := make([]any, len(r.Steps)), ""
	body := func(txn *trandb.Txn) (err error) {
		id = txn.ID()
		for i, s := range r.Steps {
			if results[i], err = step(txn, s); err != nil {
				return fmt.Errorf("step %d: %w", i, err)
			}
		}
		return r.finish()
	}
	var err error
	if r.StalenessMs != nil {
		err = db.TransactStale(ctx, ms(*r.StalenessMs), body)
	} else {
		err = db.Transact(ctx, body)
	}
	return object{"id": id, "results": results}, err
}

func get(ctx context.Context, r request) (*trandb.Entry, error) {
	if r.StalenessMs != nil {
		return db.GetStale(ctx, r.Key, ms(*r.StalenessMs))
	}
	return db.Get(ctx, r.Key)
}

func batch(ctx context.Context, r request) (any, error) {
	var ops []trandb.Op
	for _, s := range r.Steps {
		switch s.Op {
		case "get":
			ops = append(ops, trandb.OpGet(s.Key))
		case "put":
			ops = append(ops, trandb.OpPut(s.Key, s.bytes(), s.options()...))
		default:
			ops = append(ops, trandb.OpDelete(s.Key, s.options()...))
		}
	}
	result, err := db.Batch(ctx, ops...)
	values := []any{}
	for _, entry := range result.Results {
		values = append(values, must(value(entry, nil)))
	}
	return values, err
}

func watch(ctx context.Context, r request) (any, error) {
	var events []any
	for event, err := range db.Watch(ctx, trandb.WatchOptions{Prefix: r.Prefix, After: r.After}) {
		if err != nil {
			return nil, err
		}
		var changes []any
		for _, change := range event.Changes {
			pair := []any{change.Key, nil}
			if !change.Deleted {
				pair[1] = hex.EncodeToString(change.Value)
			}
			changes = append(changes, pair)
		}
		if changes != nil {
			events = append(events, []any{fmt.Sprint(event.Cursor), changes})
		}
		if len(events) == r.Count {
			break
		}
	}
	return events, nil
}

func connect(ctx context.Context, r request) (err error) {
	if db != nil {
		db.Close()
	}
	db, err = trandb.Connect(ctx, trandb.Config{
		Addresses: r.Addresses, TLSDir: r.TLSDir, User: r.User, Password: r.Password, Token: r.Token,
		Keyspace: r.Keyspace, Database: r.Database, Timeout: ms(r.TimeoutMs), PoolSize: r.PoolSize, DisableDiscovery: !r.Discovery,
	})
	return err
}

func parallel(requests []request) []any {
	var group sync.WaitGroup
	responses := make([]any, len(requests))
	for i, r := range requests {
		group.Go(func() { responses[i] = respond(r) })
	}
	group.Wait()
	return responses
}

func run(ctx context.Context, r request) (any, error) {
	switch r.Op {
	case "connect":
		return nil, connect(ctx, r)
	case "get":
		entry, err := get(ctx, r)
		if entry == nil {
			return nil, err
		}
		return []any{hex.EncodeToString(entry.Value), fmt.Sprint(entry.Version), entry.ExpiresAt != 0}, nil
	case "put":
		version, err := db.Put(ctx, r.Key, r.bytes(), r.options()...)
		return fmt.Sprint(version), err
	case "delete":
		_, err := db.Delete(ctx, r.Key, r.options()...)
		return nil, err
	case "increment":
		sum, err := db.Increment(ctx, r.Key, r.Delta)
		return fmt.Sprint(sum), err
	case "delete_range":
		return db.DeleteRange(ctx, r.keys())
	case "scan":
		options := trandb.ScanOptions{Reverse: r.Reverse, Limit: r.Limit}
		if r.StalenessMs != nil {
			return pairs(db.ScanStale(ctx, r.keys(), options, ms(*r.StalenessMs)))
		}
		return pairs(db.Scan(ctx, r.keys(), options))
	case "watch":
		return watch(ctx, r)
	case "batch":
		return batch(ctx, r)
	case "transact":
		return transact(ctx, r)
	case "outcome":
		outcome, _, err := db.Outcome(ctx, r.ID)
		return outcome, err
	case "parallel":
		return parallel(r.Requests), nil
	}
	return runLocks(ctx, r)
}

func respond(r request) object {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if r.CancelMs != 0 {
		time.AfterFunc(ms(r.CancelMs), cancel)
	}

	var known *trandb.Error
	var unknown *trandb.UnknownOutcomeError
	switch result, err := run(ctx, r); {
	case err == nil:
		return object{"ok": result}
	case err == errCaller:
		return object{"error": "caller", "sqlstate": ""}
	case errors.As(err, &unknown):
		return object{"error": "unknown", "sqlstate": unknown.Reason.SQLState, "id": unknown.TransactionID, "message": err.Error()}
	case errors.As(err, &known):
		return object{"error": known.Code, "sqlstate": known.SQLState, "message": err.Error()}
	default:
		panic(err)
	}
}

func main() {
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		if err := input.Decode(&r); err != nil {
			panic(err)
		}
		fmt.Printf("%s\n", must(json.Marshal(respond(r))))
	}
}
