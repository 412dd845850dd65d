package trandb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	pb "trandb/sdk/go/trandbv1"
)

const (
	// A holder gives up this long before the TTL ends. A key may expire early by half a second plus the nodes' clock skew.
	expiryMargin = time.Second
	lockTTLMin   = 2 * time.Second
	// The same in all SDKs, and within the range of a Node.js timer.
	lockTTLMax     = 24 * 24 * time.Hour
	renewalsPerTTL = 4
	// How often a waiter reads the key, and a failed renewal is repeated.
	pollInterval = 100 * time.Millisecond
)

// Lock is a held lock: a key with a TTL that a goroutine renews until the lock is released or lost, or the client is closed.
//
// A paused or partitioned holder can lose the lock before it notices. Protect writes with [Lock.Check],
// or send [Lock.Token] to a resource that rejects tokens below the highest it has seen.
type Lock struct {
	client *Client
	key    string
	token  uint64
	ttl    time.Duration
	// Precedes the commit from which the TTL counts.
	writtenAt atomic.Pointer[time.Time]
	lifetime  context.Context
	end       context.CancelFunc
	released  atomic.Bool
}

// Leader is the holder of a lock, such as the leader of an [Election].
type Leader struct {
	// Value is what it campaigned with.
	Value []byte
	// Token is its fencing token.
	Token uint64
}

// Lock waits for the lock on a key, or fails with [ErrUnavailable] at the client's timeout. Waiters are not served in order.
// The context governs only the wait.
func (c *Client) Lock(ctx context.Context, key string, ttl time.Duration) (*Lock, error) {
	return c.acquire(ctx, key, nil, ttl, time.Now().Add(c.timeout))
}

func (c *Client) acquire(ctx context.Context, key string, payload []byte, ttl time.Duration, deadline time.Time) (*Lock, error) {
	return poll(ctx, deadline, func() (*Lock, error) {
		lock, err := c.tryAcquire(ctx, key, payload, ttl)
		if lock == nil && err == nil {
			err = errorf(ErrUnavailable, "the lock was not released within the timeout")
		}
		return lock, err
	})
}

// poll repeats an attempt until it succeeds, through any outage. A key that was taken with an unknown outcome expires.
// The deadline, unless it is zero, does not interrupt an attempt, which could leave the key taken without a holder.
func poll[T any](ctx context.Context, deadline time.Time, attempt func() (*T, error)) (*T, error) {
	for {
		result, err := attempt()
		_, unknown := errors.AsType[*UnknownOutcomeError](err)
		if !retryable(err) && (!unknown || ctx.Err() != nil) {
			return result, err
		}
		pause := pollInterval
		if !deadline.IsZero() {
			pause = min(pause, time.Until(deadline))
		}
		if pause <= 0 {
			return nil, err
		}
		if !sleep(ctx, pause) {
			return nil, interrupted(ctx.Err())
		}
	}
}

// TryLock takes the lock on a key. It returns nil if the lock is held. The lock expires ttl after its last renewal.
func (c *Client) TryLock(ctx context.Context, key string, ttl time.Duration) (*Lock, error) {
	return c.tryAcquire(ctx, key, nil, ttl)
}

func (c *Client) tryAcquire(ctx context.Context, key string, payload []byte, ttl time.Duration) (*Lock, error) {
	if ttl < lockTTLMin || ttl > lockTTLMax {
		return nil, errorf(ErrInvalid, "the TTL of a lock must be 2 seconds to 24 days: %v", ttl)
	}
	if holder, err := c.holder(ctx, key); holder != nil || err != nil {
		return nil, err
	}

	var lock *Lock
	err := c.Transact(ctx, func(txn *Txn) error {
		lock = nil
		if found, err := txn.Get(key); found != nil || err != nil {
			return err
		}
		// This commits only if no holder has committed since the snapshot, so successive holders' snapshots increase.
		lock = &Lock{client: c, key: key, token: txn.snapshot, ttl: ttl}
		lock.writtenAt.Store(new(time.Now()))
		return txn.Put(key, fmt.Appendf(nil, "%d %s", lock.token, payload), TTL(ttl))
	})
	if lock == nil || err != nil {
		return nil, err
	}
	lock.lifetime, lock.end = context.WithCancel(c.cluster.lifetime)
	if !lock.Held() {
		return nil, errorf(ErrUnavailable, "the lock was confirmed too late to be used")
	}
	go lock.renewUntilLost()
	return lock, nil
}

// holder returns nil if the lock is free.
func (c *Client) holder(ctx context.Context, key string) (*Leader, error) {
	found, err := c.Get(ctx, key)
	if found == nil {
		return nil, err
	}
	if holder := parseLock(found.Value); holder != nil {
		return holder, nil
	}
	return nil, errorf(ErrInvalid, "the key has a value that is not a lock")
}

// parseLock splits the format that all clients share: the token in decimal digits, a space, and the holder's payload.
func parseLock(value []byte) *Leader {
	digits, payload, found := bytes.Cut(value, []byte(" "))
	token, err := strconv.ParseUint(string(digits), 10, 64)
	if !found || err != nil {
		return nil
	}
	return &Leader{Value: payload, Token: token}
}

// Token returns the fencing token, which is greater than that of every earlier holder.
func (l *Lock) Token() uint64 { return l.token }

// Held is false after a release, once a renewal finds the key deleted, or a second before an unrenewed lock expires.
func (l *Lock) Held() bool {
	// The renewal may not have run since a pause of the process.
	if !time.Now().Before(l.validUntil()) {
		l.end()
	}
	return l.lifetime.Err() == nil
}

// Lost returns a channel that is closed when [Lock.Held] becomes false.
func (l *Lock) Lost() <-chan struct{} { return l.lifetime.Done() }

// Check makes a serializable transaction commit only under this lock. It fails with [ErrConditionFailed] if the lock is lost.
func (l *Lock) Check(txn *Txn) error {
	_, err := l.read(txn)
	return err
}

// Release fails with [ErrConditionFailed] if the lock was lost. After another error, the lock expires with its TTL.
func (l *Lock) Release(ctx context.Context) error {
	l.end()
	if l.released.Load() {
		return nil
	}
	err := l.client.Transact(ctx, func(txn *Txn) error {
		if err := l.Check(txn); err != nil {
			return err
		}
		return txn.Delete(l.key)
	})
	if err == nil {
		l.released.Store(true)
	}
	return err
}

// read returns the key's value if it is still this lock's.
func (l *Lock) read(txn *Txn) ([]byte, error) {
	if txn.isolation != Serializable && txn.isolation != Isolation(pb.Isolation_ISOLATION_UNSPECIFIED) {
		return nil, errorf(ErrInvalid, "only a serializable transaction can check a lock")
	}
	get := &pb.GetRequest{Keyspace: l.client.keyspace, Key: []byte(l.key)}
	result, err := txn.operate(&pb.Operation{Kind: &pb.Operation_Get{Get: get}})
	if err != nil {
		return nil, err
	}
	value := result.GetGet().GetEntry().GetValue()
	if holder := parseLock(value); holder == nil || holder.Token != l.token {
		return nil, errorf(ErrConditionFailed, "the lock was lost")
	}
	return value, nil
}

func (l *Lock) validUntil() time.Time { return l.writtenAt.Load().Add(l.ttl - expiryMargin) }

func (l *Lock) renewUntilLost() {
	defer l.end()
	for l.Held() {
		// A renewal with an unknown outcome does not count.
		if errors.Is(l.renew(), ErrConditionFailed) {
			return
		}
	}
}

// renew waits until a renewal is due, and attempts it while the lock is valid.
func (l *Lock) renew() error {
	ctx, cancel := context.WithDeadline(l.lifetime, l.validUntil())
	defer cancel()
	if !sleep(ctx, max(pollInterval, time.Until(l.writtenAt.Load().Add(l.ttl/renewalsPerTTL)))) {
		return ctx.Err()
	}

	var writtenAt time.Time
	err := l.client.Transact(ctx, func(txn *Txn) error {
		value, err := l.read(txn)
		if err != nil {
			return err
		}
		writtenAt = time.Now()
		return txn.Put(l.key, value, TTL(l.ttl))
	})
	if err == nil && l.Held() {
		l.writtenAt.Store(&writtenAt)
	}
	return err
}
