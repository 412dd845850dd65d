package trandb

import (
	"context"
	"iter"
	"sync"

	pb "trandb/sdk/go/trandbv1"
)

// Isolation is a transaction's isolation level.
type Isolation int32

// Snapshot is SQL's repeatable read.
const (
	Serializable  = Isolation(pb.Isolation_ISOLATION_SERIALIZABLE)
	Snapshot      = Isolation(pb.Isolation_ISOLATION_SNAPSHOT)
	ReadCommitted = Isolation(pb.Isolation_ISOLATION_READ_COMMITTED)
)

// Txn is a key-value transaction. It sees its own writes. The context of [Client.Transact] governs its operations.
type Txn struct {
	ctx       context.Context
	id        string
	keyspace  string
	isolation Isolation
	snapshot  uint64
	mu        sync.Mutex
	stream    *stream[pb.TransactResponse]
}

// Transact runs body in a serializable transaction and commits. After a conflict or a lost node, body is rerun.
// Any other error from body rolls the transaction back and is returned.
func (c *Client) Transact(ctx context.Context, body func(*Txn) error) error {
	return c.TransactWith(ctx, Serializable, body)
}

// TransactWith is [Client.Transact] at another isolation level.
func (c *Client) TransactWith(ctx context.Context, isolation Isolation, body func(*Txn) error) error {
	return c.transact(ctx, isolation, nil, body)
}

func (c *Client) transact(ctx context.Context, isolation Isolation, stalenessMs *uint64, body func(*Txn) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	options := &pb.TransactRequest_Begin{Isolation: pb.Isolation(isolation), ReadOnly: stalenessMs != nil, StalenessMs: stalenessMs}
	begin := &pb.TransactRequest_Begin_{Begin: options}
	commit := &pb.TransactRequest_Commit_{Commit: &pb.TransactRequest_Commit{}}

	return retry(ctx, func() error {
		s, err := openStream[pb.TransactResponse](ctx, c.cluster, routeFor(stalenessMs), pb.KvService_Transact_FullMethodName, true)
		if err != nil {
			return err
		}
		defer s.close()

		t := &Txn{ctx: ctx, keyspace: c.keyspace, isolation: isolation, stream: s}
		begun, err := t.request(noEffect, &pb.TransactRequest{Kind: begin})
		if err != nil {
			return err
		}
		t.id, t.snapshot = begun.GetBegun().GetId(), begun.GetBegun().GetAt()
		if err = body(t); err != nil {
			return err
		}

		_, err = t.request(mayCommit, &pb.TransactRequest{Kind: commit})
		_, err = c.resolve(ctx, t.id, err)
		return err
	})
}

// ID identifies the transaction to [Client.Outcome].
func (t *Txn) ID() string { return t.id }

// Get reads a key. It returns nil if the key does not exist.
func (t *Txn) Get(key string) (*Entry, error) { return t.run(opGet(key, false)) }

// GetForUpdate locks a key until the transaction ends, and reads its latest value.
func (t *Txn) GetForUpdate(key string) (*Entry, error) { return t.run(opGet(key, true)) }

// Put sets a key. A failed condition leaves the transaction open.
func (t *Txn) Put(key string, value []byte, options ...WriteOption) error {
	_, err := t.run(OpPut(key, value, options...))
	return err
}

// Delete deletes a key.
func (t *Txn) Delete(key string, options ...WriteOption) error {
	_, err := t.run(OpDelete(key, options...))
	return err
}

// Scan iterates over a range. An error ends the iteration.
func (t *Txn) Scan(keys Range, options ScanOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		scan(t.keyspace, keys, options, yield, func(request *pb.ScanRequest) (*pb.ScanResponse, error) {
			result, err := t.operate(&pb.Operation{Kind: &pb.Operation_Scan{Scan: request}})
			return result.GetScan(), err
		})
	}
}

func (t *Txn) run(op Op) (*Entry, error) {
	operation, err := op(t.keyspace)
	if err != nil {
		return nil, err
	}
	result, err := t.operate(operation)
	return entry(result.GetGet().GetEntry()), err
}

func (t *Txn) operate(operation *pb.Operation) (*pb.OperationResult, error) {
	response, err := t.request(noEffect, &pb.TransactRequest{Kind: &pb.TransactRequest_Operation{Operation: operation}})
	return response.GetResult(), err
}

func (t *Txn) request(e effect, request *pb.TransactRequest) (*pb.TransactResponse, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for failures := 0; ; failures++ {
		response, err := t.stream.receive(t.ctx, e, request)
		if response.GetError() == nil {
			return response, err
		}
		// The transaction is still open, and a repeated lock request keeps its place in the queue.
		if err = backOff(t.ctx, fromMessage(response.GetError()), failures); err != nil {
			return nil, err
		}
	}
}
