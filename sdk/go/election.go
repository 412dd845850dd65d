package trandb

import (
	"bytes"
	"context"
	"time"
)

// Election is an election on one key: a lock whose holder publishes a value.
type Election struct {
	client *Client
	key    string
}

// Election returns the election on a key.
func (c *Client) Election(key string) *Election { return &Election{client: c, key: key} }

// Campaign waits until it is elected or the context ends. Releasing the result resigns.
func (e *Election) Campaign(ctx context.Context, value []byte, ttl time.Duration) (*Lock, error) {
	for {
		if lock, err := e.client.tryAcquire(ctx, e.key, value, ttl); lock != nil || err != nil {
			return lock, err
		}
		if !sleep(ctx, pollInterval) {
			return nil, interrupted(ctx.Err())
		}
	}
}

// Leader returns the current leader, or nil if there is none.
func (e *Election) Leader(ctx context.Context) (*Leader, error) { return e.client.holder(ctx, e.key) }

// Changed waits until the leader differs from known, and returns it. A term under 100 ms may be missed.
func (e *Election) Changed(ctx context.Context, known *Leader) (*Leader, error) {
	for {
		if current, err := e.Leader(ctx); err != nil || !sameLeader(current, known) {
			return current, err
		}
		if !sleep(ctx, pollInterval) {
			return nil, interrupted(ctx.Err())
		}
	}
}

func sameLeader(a, b *Leader) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Token == b.Token && bytes.Equal(a.Value, b.Value)
}
