package trandb

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	pb "trandb/sdk/go/trandbv1"
)

// An idle feed is silent for this long, which does not count against the timeout.
const progressInterval = time.Second

// ScanOptions modify a scan. The zero value reads the whole range in ascending order.
type ScanOptions struct {
	Reverse bool
	Limit   uint64
	// At is a version or a feed's cursor whose snapshot is read. It is not allowed in a transaction.
	At uint64
}

// WatchOptions select a change feed: of a key prefix, or of a table.
type WatchOptions struct {
	Prefix, Table string
	// After is the cursor to resume from. With zero, the feed starts when the iteration does.
	After uint64
	// SchemaEvents reports a table's schema changes. Otherwise one that alters existing rows ends the feed.
	SchemaEvents bool
}

// Event is one transaction of a change feed, or a progress mark if it has no changes.
type Event struct {
	Cursor  uint64
	Changes []Change
	// Schema is the transaction's change of the table's columns, as a JSON object. It needs SchemaEvents.
	Schema string
}

// Change is a committed write.
type Change struct {
	Key       string
	Value     []byte
	Deleted   bool
	ExpiresAt uint64
}

// Scan iterates over one snapshot of a range. An error ends the iteration.
func (c *Client) Scan(ctx context.Context, keys Range, options ScanOptions) iter.Seq2[Entry, error] {
	return c.scan(ctx, keys, options, nil)
}

func (c *Client) scan(ctx context.Context, keys Range, options ScanOptions, stalenessMs *uint64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		pages := resumable[pb.ScanResponse]{cluster: c.cluster, route: routeFor(stalenessMs), method: pb.KvService_Scan_FullMethodName}
		defer pages.close()
		scan(c.keyspace, keys, options, yield, func(request *pb.ScanRequest) (page *pb.ScanResponse, err error) {
			request.StalenessMs = stalenessMs
			ctx, cancel := context.WithTimeout(ctx, c.timeout)
			defer cancel()
			err = retry(ctx, func() error {
				page, err = pages.receive(ctx, request)
				return err
			})
			return page, err
		})
	}
}

type pageSource func(*pb.ScanRequest) (*pb.ScanResponse, error)

func scan(keyspace string, keys Range, options ScanOptions, yield func(Entry, error) bool, next pageSource) {
	request := &pb.ScanRequest{Keyspace: keyspace, Range: keys.message(), Reverse: options.Reverse, Limit: options.Limit}
	if options.At != 0 {
		request.At = &options.At
	}
	for {
		page, err := next(request)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		for _, m := range page.Entries {
			if !yield(*entry(m), nil) || request.Limit == 1 {
				return
			}
			if request.Limit > 0 {
				request.Limit--
			}
		}
		if request.Cursor = page.Cursor; len(page.Cursor) == 0 {
			return
		}
	}
}

// Watch iterates over committed transactions, in commit order. An error ends the iteration.
func (c *Client) Watch(ctx context.Context, options WatchOptions) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		request := &pb.WatchRequest{Keyspace: c.keyspace, Prefix: []byte(options.Prefix), Table: options.Table}
		request.SchemaEvents = options.SchemaEvents
		if options.Table != "" {
			request.Keyspace, request.Database = "", c.pool.database
		}
		if options.After != 0 {
			request.After = &options.After
		}

		feed := resumable[pb.WatchResponse]{cluster: c.cluster, method: pb.KvService_Watch_FullMethodName}
		defer feed.close()
		for {
			var event Event
			ctx, cancel := context.WithTimeout(ctx, c.timeout+progressInterval)
			err := retry(ctx, func() (err error) {
				event, err = assemble(ctx, &feed, request)
				return err
			})
			cancel()
			if !yield(event, err) || err != nil {
				return
			}
			request.After = &event.Cursor
		}
	}
}

func assemble(ctx context.Context, feed *resumable[pb.WatchResponse], request *pb.WatchRequest) (Event, error) {
	var changes []Change
	for size := 0; ; {
		part, err := feed.receive(ctx, request)
		if err != nil {
			return Event{}, err
		}
		if request.SchemaEvents && !part.SchemaEvents {
			return Event{}, errorf(ErrInvalid, "the node has no schema events: upgrade it")
		}
		for _, m := range part.Changes {
			changes = append(changes, Change{string(m.Key), m.Value, m.Value == nil, m.GetExpiresAt()})
		}
		if !part.Partial {
			return Event{part.Cursor, changes, part.GetSchema()}, nil
		}
		if size += proto.Size(part); size > resultBytesMax {
			return Event{}, errorf(ErrTooLarge, "the transaction at %d exceeds %d bytes", part.Cursor, resultBytesMax)
		}
	}
}

// resumable is a server stream that the next receive reopens after a failure.
type resumable[R any] struct {
	cluster *cluster
	route   route
	method  string
	stream  *stream[R]
}

func (r *resumable[R]) receive(ctx context.Context, request any) (response *R, err error) {
	if r.stream != nil {
		request = nil
	} else if r.stream, err = openStream[R](ctx, r.cluster, r.route, r.method, false); err != nil {
		return nil, err
	}
	if response, err = r.stream.receive(ctx, noEffect, request); err != nil {
		r.stream = nil
	}
	return response, err
}

func (r *resumable[R]) close() {
	if r.stream != nil {
		r.stream.close()
	}
}
