package trandb

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	backoffFirst = 10 * time.Millisecond
	backoffMax   = 300 * time.Millisecond
)

// sleep returns false if the context has ended.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(pause):
	}
	return ctx.Err() == nil
}

// backOff waits before another attempt after err, or returns the error with which to give up.
func backOff(ctx context.Context, err error, failures int) error {
	if !retryable(err) || ctx.Err() != nil {
		return err
	}
	pause := min(backoffMax, backoffFirst<<min(failures, 10)) / 2
	pause += rand.N(pause)
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 2*pause {
		return fmt.Errorf("%w (%w)", err, context.DeadlineExceeded)
	}
	if !sleep(ctx, pause) {
		return fmt.Errorf("%w (%w)", err, ctx.Err())
	}
	return nil
}

func retry(ctx context.Context, attempt func() error) error {
	for failures := 0; ; failures++ {
		err := attempt()
		if err == nil {
			return nil
		}
		if err = backOff(ctx, err, failures); err != nil {
			return err
		}
	}
}

func (n *node) invoke(ctx context.Context, method string, request, response any) error {
	var trailer metadata.MD
	if err := n.conn.Load().Invoke(ctx, method, request, response, grpc.Trailer(&trailer)); err != nil {
		return fromStatus(err, trailer, ctx.Err())
	}
	return nil
}

func (c *cluster) callNode(ctx context.Context, n *node, e effect, method string, request, response any) error {
	if err := ctx.Err(); err != nil {
		return interrupted(err)
	}
	err := n.invoke(metadata.NewOutgoingContext(ctx, c.metadata), method, request, response)
	n.record(err)
	return e.classify(err)
}

func (c *Client) call(ctx context.Context, e effect, method string, request, response any) error {
	return c.callVia(ctx, roundRobin, e, method, request, response)
}

func (c *Client) callVia(ctx context.Context, r route, e effect, method string, request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return retry(ctx, func() error {
		n, err := c.cluster.pick(r)
		if err != nil {
			return err
		}
		return c.cluster.callNode(ctx, n, e, method, request, response)
	})
}
