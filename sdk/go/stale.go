package trandb

import (
	"context"
	"iter"
	"time"
)

// GetStale reads a key from the replica nearest to the first healthy address, at most staleness behind. Zero is linearizable.
func (c *Client) GetStale(ctx context.Context, key string, staleness time.Duration) (*Entry, error) {
	ms, err := stalenessMillis(staleness)
	if err != nil {
		return nil, err
	}
	return c.get(ctx, key, ms)
}

// ScanStale is [Client.Scan] of a snapshot that is at most staleness old, from the replicas nearest to the first healthy address.
func (c *Client) ScanStale(ctx context.Context, keys Range, options ScanOptions, staleness time.Duration) iter.Seq2[Entry, error] {
	ms, err := stalenessMillis(staleness)
	if err != nil {
		return func(yield func(Entry, error) bool) { yield(Entry{}, err) }
	}
	return c.scan(ctx, keys, options, ms)
}

// TransactStale runs body in a read-only transaction, on a snapshot like that of [Client.ScanStale].
func (c *Client) TransactStale(ctx context.Context, staleness time.Duration, body func(*Txn) error) error {
	ms, err := stalenessMillis(staleness)
	if err != nil {
		return err
	}
	return c.transact(ctx, Snapshot, ms, body)
}

// SessionStale is [Client.Session] on the first healthy address, with an initial value of trandb.staleness.
func (c *Client) SessionStale(ctx context.Context, staleness time.Duration) (*Session, error) {
	ms, err := stalenessMillis(staleness)
	if err != nil {
		return nil, err
	}
	return c.session(ctx, ms)
}

func stalenessMillis(staleness time.Duration) (*uint64, error) {
	if staleness < 0 {
		return nil, errorf(ErrInvalid, "a staleness must not be negative: %v", staleness)
	}
	ms := uint64(staleness.Milliseconds())
	return &ms, nil
}

func routeFor(stalenessMs *uint64) route {
	if stalenessMs != nil {
		return near
	}
	return roundRobin
}
