package trandb

import (
	"context"
	"errors"
	"time"

	pb "trandb/sdk/go/trandbv1"
)

// A session that was idle for longer is tested first, because a write to a dead stream has an unknown outcome.
const untestedIdle = 500 * time.Millisecond

// pool bounds and reuses SQL sessions.
type pool struct {
	cluster  *cluster
	database string
	permits  chan struct{}
	idle     chan *session
}

func newPool(c *cluster, database string, size int) *pool {
	return &pool{c, database, make(chan struct{}, size), make(chan *session, size)}
}

// start takes a session and runs a first request on it, with retries. The caller releases the session.
func (p *pool) start(ctx context.Context, e effect, request *pb.SessionRequest) (s *session, result *Result, err error) {
	err = retry(ctx, func() error {
		if s, err = p.acquire(ctx); err != nil {
			return err
		}
		if result, err = s.request(ctx, e, request); err != nil {
			if errors.Is(err, ErrUnavailable) {
				s.close()
			}
			p.release(s)
			s = nil
		}
		return err
	})
	return s, result, err
}

func (p *pool) release(s *session) {
	if s.idle && !s.hasState && s.alive() {
		p.idle <- s
	} else {
		s.close()
	}
	<-p.permits
}

func (p *pool) acquire(ctx context.Context) (*session, error) {
	if err := ctx.Err(); err != nil {
		return nil, interrupted(err)
	}
	select {
	case p.permits <- struct{}{}:
	case <-ctx.Done():
		return nil, &Error{Code: ErrOverloaded, Message: "gave up waiting for a pooled SQL session", cause: ctx.Err()}
	}

	for {
		select {
		case s := <-p.idle:
			if p.works(ctx, s) {
				return s, nil
			}
			s.close()
		default:
			s, err := openSession(ctx, p.cluster, p.database, nil)
			if err != nil {
				<-p.permits
			}
			return s, err
		}
	}
}

func (p *pool) works(ctx context.Context, s *session) bool {
	if !s.alive() || !p.cluster.responsive(s.node) {
		return false
	}
	if time.Since(s.usedAt) <= untestedIdle {
		return true
	}
	_, err := s.execute(ctx, noEffect, "select 1")
	return err == nil
}
