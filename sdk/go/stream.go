package trandb

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// One SQL result or feed transaction is held in memory. A larger one fails with ErrTooLarge.
const resultBytesMax = 256 << 20

var errEnded = errorf(ErrInvalid, "the transaction or session has ended")

// stream is a streaming call to one node. Any failure closes it, including a timeout or a cancellation.
type stream[R any] struct {
	node      *node
	call      grpc.ClientStream
	cancel    context.CancelFunc
	responses chan *R

	once    sync.Once
	closed  chan struct{}
	failure error
}

// openStream starts a call that outlives ctx. Unless it is bidirectional, it takes one request.
func openStream[R any](ctx context.Context, c *cluster, r route, method string, bidirectional bool) (*stream[R], error) {
	n, err := c.pick(r)
	if err != nil {
		return nil, err
	}
	lifetime, cancel := context.WithCancel(metadata.NewOutgoingContext(c.lifetime, c.metadata))
	defer context.AfterFunc(ctx, cancel)()
	call, err := n.conn.Load().NewStream(lifetime, &grpc.StreamDesc{ServerStreams: true, ClientStreams: bidirectional}, method)
	if err != nil {
		cancel()
		return nil, noEffect.classify(fromStatus(err, nil, ctx.Err()))
	}

	s := &stream[R]{node: n, call: call, cancel: cancel, responses: make(chan *R), closed: make(chan struct{})}
	go s.read(lifetime)
	return s, nil
}

// read stays one response ahead, so that the end of an idle stream is noticed.
func (s *stream[R]) read(lifetime context.Context) {
	for {
		response := new(R)
		if err := s.call.RecvMsg(response); err != nil {
			s.fail(fromStatus(err, s.call.Trailer(), nil))
			return
		}
		select {
		case s.responses <- response:
		case <-lifetime.Done():
			s.close()
			return
		}
	}
}

// receive sends the request, unless it is nil, and returns the next response.
func (s *stream[R]) receive(ctx context.Context, e effect, request any) (*R, error) {
	if request != nil {
		if err := ctx.Err(); err != nil {
			s.fail(interrupted(err))
		}
		if !s.alive() {
			return nil, noEffect.classify(s.failure)
		}
	}

	abort := func() { s.fail(fromStatus(ctx.Err(), nil, ctx.Err())) }
	stop := context.AfterFunc(ctx, abort)
	defer func() {
		// An abort that is under way must not hit the stream's next user.
		if !stop() {
			abort()
		}
	}()

	if request != nil {
		// A failure ends the call, and the reader reports its status.
		_ = s.call.SendMsg(request)
	}
	select {
	case response := <-s.responses:
		s.node.record(nil)
		return response, nil
	case <-s.closed:
		s.node.record(s.failure)
		return nil, e.classify(s.failure)
	}
}

func (s *stream[R]) alive() bool {
	select {
	case <-s.closed:
		return false
	default:
		return true
	}
}

func (s *stream[R]) fail(err error) {
	s.once.Do(func() {
		s.failure = err
		close(s.closed)
		s.cancel()
	})
}

// close leaves the outcome of a request in flight unknown.
func (s *stream[R]) close() { s.fail(&UnknownOutcomeError{Reason: *errEnded}) }
