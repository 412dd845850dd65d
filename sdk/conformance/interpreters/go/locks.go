package main

import (
	"context"
	"encoding/hex"
	"fmt"

	trandb "trandb/sdk/go"
)

var (
	// The lock that was acquired last, and the leader that was read last.
	lock  *trandb.Lock
	known *trandb.Leader

	isolations = map[string]trandb.Isolation{"serializable": trandb.Serializable, "snapshot": trandb.Snapshot}
)

func keep(acquired *trandb.Lock, err error) (any, error) {
	if acquired == nil {
		return nil, err
	}
	lock = acquired
	return fmt.Sprint(lock.Token()), err
}

func leader(found *trandb.Leader, err error) (any, error) {
	if found == nil {
		return nil, err
	}
	return []string{hex.EncodeToString(found.Value), fmt.Sprint(found.Token)}, err
}

func runLocks(ctx context.Context, r request) (_ any, err error) {
	switch r.Op {
	case "try_lock":
		return keep(db.TryLock(ctx, r.Key, ms(r.TTLMs)))
	case "wait_lock":
		return keep(db.Lock(ctx, r.Key, ms(r.TTLMs)))
	case "campaign":
		return keep(db.Election(r.Key).Campaign(ctx, r.bytes(), ms(r.TTLMs)))
	case "leader":
		known, err = db.Election(r.Key).Leader(ctx)
		return leader(known, err)
	case "leader_changed":
		return leader(db.Election(r.Key).Changed(ctx, known))
	case "held":
		return lock.Held(), nil
	case "wait_lost":
		<-lock.Lost()
		return nil, nil
	case "fenced_put":
		return nil, db.WithKeyspace(r.Keyspace).TransactWith(ctx, isolations[r.Isolation], func(txn *trandb.Txn) error {
			if err := lock.Check(txn); err != nil {
				return err
			}
			return txn.Put(r.Key, r.bytes())
		})
	case "release":
		return nil, lock.Release(ctx)
	}
	return runSQL(ctx, r)
}
