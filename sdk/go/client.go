// Package trandb is the client for TranDB, a distributed transactional database.
//
// A write is retried only if it surely had no effect. Otherwise it fails with an [UnknownOutcomeError].
package trandb

import (
	"cmp"
	"context"
	"time"

	pb "trandb/sdk/go/trandbv1"
)

// Client is a connection to a cluster. It is safe for concurrent use.
type Client struct {
	cluster  *cluster
	pool     *pool
	keyspace string
	timeout  time.Duration
}

// Connect connects to the cluster to which most of the answering addresses belong.
func Connect(ctx context.Context, config Config) (*Client, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}
	security, err := config.credentials()
	if err != nil {
		return nil, err
	}

	timeout := cmp.Or(config.Timeout, 10*time.Second)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	nodes := &cluster{security: security, discovery: !config.DisableDiscovery, metadata: config.metadata()}
	if err := nodes.connect(ctx, config.Addresses); err != nil {
		nodes.close()
		return nil, err
	}
	sessions := newPool(nodes, config.Database, cmp.Or(config.PoolSize, 10))
	return &Client{cluster: nodes, pool: sessions, keyspace: config.Keyspace, timeout: timeout}, nil
}

// Close closes the connections, and cancels the calls in flight.
func (c *Client) Close() { c.cluster.close() }

// WithTimeout returns a client with another timeout that shares this one's connections.
func (c *Client) WithTimeout(timeout time.Duration) *Client {
	other := *c
	other.timeout = timeout
	return &other
}

// WithKeyspace returns a client for another keyspace that shares this one's connections.
func (c *Client) WithKeyspace(keyspace string) *Client {
	other := *c
	other.keyspace = keyspace
	return &other
}

// Get reads a key, linearizably. It returns nil if the key does not exist.
func (c *Client) Get(ctx context.Context, key string) (*Entry, error) {
	return c.get(ctx, key, nil)
}

func (c *Client) get(ctx context.Context, key string, stalenessMs *uint64) (*Entry, error) {
	var response pb.GetResponse
	request := &pb.GetRequest{Keyspace: c.keyspace, Key: []byte(key), StalenessMs: stalenessMs}
	if err := c.callVia(ctx, routeFor(stalenessMs), noEffect, pb.KvService_Get_FullMethodName, request, &response); err != nil {
		return nil, err
	}
	return entry(response.Entry), nil
}

// Put sets a key and returns its version.
func (c *Client) Put(ctx context.Context, key string, value []byte, options ...WriteOption) (uint64, error) {
	request, err := putRequest(c.keyspace, key, value, options)
	if err != nil {
		return 0, err
	}
	var response pb.PutResponse
	err = c.call(ctx, mayCommit, pb.KvService_Put_FullMethodName, request, &response)
	return response.Version, err
}

// Delete deletes a key and returns whether it existed.
func (c *Client) Delete(ctx context.Context, key string, options ...WriteOption) (bool, error) {
	request, err := deleteRequest(c.keyspace, key, options)
	if err != nil {
		return false, err
	}
	var response pb.DeleteResponse
	err = c.call(ctx, mayCommit, pb.KvService_Delete_FullMethodName, request, &response)
	return response.PreviousVersion != nil, err
}

// Increment adds to a counter and returns the sum. A TTL applies only to a new key.
func (c *Client) Increment(ctx context.Context, key string, delta int64, options ...WriteOption) (int64, error) {
	all, err := merge(options)
	if err != nil {
		return 0, err
	}
	var response pb.IncrementResponse
	request := &pb.IncrementRequest{Keyspace: c.keyspace, Key: []byte(key), Delta: delta, Condition: all.condition, TtlMs: all.ttlMs}
	err = c.call(ctx, mayCommit, pb.KvService_Increment_FullMethodName, request, &response)
	return response.Value, err
}

// DeleteRange deletes a range atomically and returns the number of keys. It needs a prefix or a bound.
func (c *Client) DeleteRange(ctx context.Context, keys Range) (uint64, error) {
	var response pb.DeleteRangeResponse
	request := &pb.DeleteRangeRequest{Keyspace: c.keyspace, Range: keys.message()}
	err := c.call(ctx, mayCommit, pb.KvService_DeleteRange_FullMethodName, request, &response)
	return response.Deleted, err
}
