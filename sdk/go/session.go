package trandb

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "trandb/sdk/go/trandbv1"
)

// Column is a result column, with its type's OID in pg_type.
type Column struct {
	Name    string
	TypeOID uint32
}

// Result is a statement's result.
type Result struct {
	Columns []Column
	// Rows hold nil, bool, int64, float64, string, []byte, [Decimal], time.Time, [LocalTimestamp], [Date] and []any.
	Rows [][]any
	// RowCount counts the rows returned or changed.
	RowCount uint64
	// Command is PostgreSQL's command tag.
	Command string
	Notices []string

	parameterTypeOIDs []uint32
}

func (r *Result) add(columns []*pb.Column, rows []*pb.Row) {
	if r.Columns == nil {
		for _, m := range columns {
			r.Columns = append(r.Columns, Column{m.Name, m.TypeOid})
		}
	}
	for _, row := range rows {
		r.Rows = append(r.Rows, decodeRow(row))
	}
}

// Session is a SQL session outside the pool. It retries nothing, and a timeout or a lost node ends it.
type Session struct {
	mu      sync.Mutex
	open    *session
	timeout time.Duration
}

// Session opens a dedicated session, for settings, temporary tables, cursors and advisory locks.
func (c *Client) Session(ctx context.Context) (*Session, error) {
	return c.session(ctx, nil)
}

func (c *Client) session(ctx context.Context, stalenessMs *uint64) (*Session, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	s := &Session{timeout: c.timeout}
	err := retry(ctx, func() (err error) {
		s.open, err = openSession(ctx, c.cluster, c.pool.database, stalenessMs)
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Execute runs one statement.
func (s *Session) Execute(ctx context.Context, sql string, parameters ...any) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open.execute(ctx, mayCommit, sql, parameters...)
}

// Close ends the session, and rolls back an open transaction.
func (s *Session) Close() { s.open.close() }

// session is one SQL stream, used by one goroutine at a time.
type session struct {
	*stream[pb.SessionResponse]
	idle, hasState bool
	usedAt         time.Time
}

func openSession(ctx context.Context, c *cluster, database string, stalenessMs *uint64) (*session, error) {
	opened, err := openStream[pb.SessionResponse](ctx, c, routeFor(stalenessMs), pb.SqlService_Session_FullMethodName, true)
	if err != nil {
		return nil, err
	}
	s := &session{stream: opened}
	open := &pb.SessionRequest_Open_{Open: &pb.SessionRequest_Open{Database: database}}
	if stalenessMs != nil {
		open.Open.Settings = map[string]string{"trandb.staleness": fmt.Sprintf("%dms", *stalenessMs)}
	}
	if _, err = s.request(ctx, noEffect, &pb.SessionRequest{Kind: open}); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func statement(sql string, parameters []any) (*pb.SessionRequest, error) {
	row, err := encodeRow(parameters)
	execute := &pb.SessionRequest_Execute{Sql: sql, Parameters: row.GetValues()}
	return &pb.SessionRequest{Kind: &pb.SessionRequest_Execute_{Execute: execute}}, cmp.Or(err, checkText(sql))
}

func (s *session) execute(ctx context.Context, e effect, sql string, parameters ...any) (*Result, error) {
	request, err := statement(sql, parameters)
	if err != nil {
		return nil, err
	}
	return s.request(ctx, e, request)
}

func (s *session) request(ctx context.Context, e effect, request *pb.SessionRequest) (*Result, error) {
	result := new(Result)
	response, err := s.receive(ctx, e, request)
	for size := 0; response.GetRows() != nil; response, err = s.receive(ctx, e, nil) {
		if size += proto.Size(response); size > resultBytesMax {
			s.close()
			return nil, e.classify(&UnknownOutcomeError{Reason: *errorf(ErrTooLarge, "the result exceeds %d bytes", resultBytesMax)})
		}
		result.add(response.GetRows().Columns, response.GetRows().Rows)
	}
	if err != nil {
		return nil, err
	}

	s.idle = response.Status == pb.TransactionStatus_TRANSACTION_STATUS_IDLE
	s.hasState, s.usedAt = response.HasSessionState, time.Now()
	if failure := response.GetError(); failure != nil {
		return nil, e.classify(fromMessage(failure))
	}
	done := response.GetDone()
	result.add(done.GetColumns(), done.GetRows())
	result.RowCount, result.Command, result.Notices = done.GetRowCount(), done.GetCommand(), done.GetNotices()
	result.parameterTypeOIDs = done.GetParameterTypeOids()
	return result, nil
}
