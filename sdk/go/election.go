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

// Campaign waits until it is elected or the context ends, also through an outage. Releasing the result resigns.
func (e *Election) Campaign(ctx context.Context, value []byte, ttl time.Duration) (*Lock, error) {
	return e.client.acquire(ctx, e.key, value, ttl, time.Time{})
}

// Leader returns the current leader, or nil if there is none.
func (e *Election) Leader(ctx context.Context) (*Leader, error) { return e.client.holder(ctx, e.key) }

// Changed waits until the leader differs from known, also through an outage, and returns it. A term under 100 ms may be missed.
func (e *Election) Changed(ctx context.Context, known *Leader) (*Leader, error) {
	return poll(ctx, time.Time{}, func() (*Leader, error) {
		current, err := e.Leader(ctx)
		if err == nil && sameLeader(current, known) {
			return nil, ErrUnavailable
		}
		return current, err
	})
}

func sameLeader(a, b *Leader) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Token == b.Token && bytes.Equal(a.Value, b.Value)
}
