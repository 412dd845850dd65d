package trandb

import (
	"context"

	pb "trandb/sdk/go/trandbv1"
)

// Op is one operation of a batch, from [OpGet], [OpPut] or [OpDelete].
type Op func(keyspace string) (*pb.Operation, error)

// OpGet reads a key.
func OpGet(key string) Op { return opGet(key, false) }

func opGet(key string, forUpdate bool) Op {
	return func(keyspace string) (*pb.Operation, error) {
		request := &pb.GetRequest{Keyspace: keyspace, Key: []byte(key), ForUpdate: forUpdate}
		return &pb.Operation{Kind: &pb.Operation_Get{Get: request}}, nil
	}
}

// OpPut sets a key.
func OpPut(key string, value []byte, options ...WriteOption) Op {
	return func(keyspace string) (*pb.Operation, error) {
		request, err := putRequest(keyspace, key, value, options)
		return &pb.Operation{Kind: &pb.Operation_Put{Put: request}}, err
	}
}

// OpDelete deletes a key.
func OpDelete(key string, options ...WriteOption) Op {
	return func(keyspace string) (*pb.Operation, error) {
		request, err := deleteRequest(keyspace, key, options)
		return &pb.Operation{Kind: &pb.Operation_Delete{Delete: request}}, err
	}
}

// BatchResult is a committed batch.
type BatchResult struct {
	Version uint64
	// Results has one item per operation, or is empty if the response was lost.
	Results []*Entry
}

// Batch runs operations in order, as one serializable transaction.
func (c *Client) Batch(ctx context.Context, ops ...Op) (result BatchResult, err error) {
	request, e := new(pb.BatchRequest), noEffect
	for _, op := range ops {
		operation, err := op(c.keyspace)
		if err != nil {
			return result, err
		}
		if operation.GetGet() == nil {
			e = mayCommit
		}
		request.Operations = append(request.Operations, operation)
	}

	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err = retry(ctx, func() error {
		result, err = c.batchOnce(ctx, e, request)
		return err
	})
	return result, err
}

func (c *Client) batchOnce(ctx context.Context, e effect, request *pb.BatchRequest) (result BatchResult, err error) {
	n, err := c.cluster.pick(roundRobin)
	if err != nil {
		return result, err
	}
	if e == mayCommit {
		var reserved pb.ReserveBatchIdResponse
		err = c.cluster.callNode(ctx, n, noEffect, pb.KvService_ReserveBatchId_FullMethodName, &pb.ReserveBatchIdRequest{}, &reserved)
		if err != nil {
			return result, err
		}
		request.Id = reserved.Id
	}

	var response pb.BatchResponse
	if err = c.cluster.callNode(ctx, n, e, pb.KvService_Batch_FullMethodName, request, &response); err != nil {
		result.Version, err = c.resolve(ctx, request.Id, err)
		return result, err
	}
	result.Version = response.Version
	for _, m := range response.Results {
		result.Results = append(result.Results, entry(m.GetGet().GetEntry()))
	}
	return result, nil
}
