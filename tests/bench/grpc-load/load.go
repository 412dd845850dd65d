// The Go load generator. measure.py describes its input and output.
// Its arguments are the addresses of three TranDB nodes, and optionally of three etcd nodes.
package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	trandb "trandb/sdk/go"
	pb "trandb/sdk/go/trandbv1"
)

const workers = 64

var value = make([]byte, 100)

type call func(worker int, key string)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

// bare spreads the workers over connections, which open at their first call.
func bare(addresses []string, connections int, invoke func(context.Context, *grpc.ClientConn, []byte)) call {
	conns := make([]*grpc.ClientConn, connections)
	for i := range conns {
		plain := grpc.WithTransportCredentials(insecure.NewCredentials())
		conns[i] = must(grpc.NewClient(addresses[i%len(addresses)], plain, grpc.WithNoProxy(), grpc.WithDisableRetry()))
	}
	return func(worker int, key string) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		invoke(ctx, conns[worker%connections], []byte(key))
	}
}

func get(ctx context.Context, conn *grpc.ClientConn, key []byte) {
	must(pb.NewKvServiceClient(conn).Get(ctx, &pb.GetRequest{Key: key}))
}

func put(ctx context.Context, conn *grpc.ClientConn, key []byte) {
	must(pb.NewKvServiceClient(conn).Put(ctx, &pb.PutRequest{Key: key, Value: value}))
}

// etcd's requests number the key and the value as Entry does. Its responses stay undecoded, which favors it slightly.
func etcdGet(ctx context.Context, conn *grpc.ClientConn, key []byte) {
	must(0, conn.Invoke(ctx, "/etcdserverpb.KV/Range", &pb.Entry{Key: key}, &emptypb.Empty{}))
}

func etcdPut(ctx context.Context, conn *grpc.ClientConn, key []byte) {
	must(0, conn.Invoke(ctx, "/etcdserverpb.KV/Put", &pb.Entry{Key: key, Value: value}, &emptypb.Empty{}))
}

func rate(run call, duration time.Duration) float64 {
	var count atomic.Int64
	var group sync.WaitGroup
	began := time.Now()
	for worker := range workers {
		group.Go(func() {
			for time.Since(began) < duration {
				run(worker, fmt.Sprint("bench/", count.Add(1)%1000))
			}
		})
	}
	group.Wait()
	return float64(count.Load()) / time.Since(began).Seconds()
}

func main() {
	ctx, nodes, etcd := context.Background(), os.Args[1:4], os.Args[4:]
	db := must(trandb.Connect(ctx, trandb.Config{Addresses: nodes}))
	calls := map[string]call{
		"sdk-get":  func(_ int, key string) { must(db.Get(ctx, key)) },
		"sdk-put":  func(_ int, key string) { must(db.Put(ctx, key, value)) },
		"stub-get": bare(nodes, len(nodes), get),
		"stub-put": bare(nodes, len(nodes), put),
	}
	if len(etcd) > 0 {
		calls["trandb-get"], calls["trandb-put"] = bare(nodes, workers, get), bare(nodes, workers, put)
		calls["etcd-get"], calls["etcd-put"] = bare(etcd, workers, etcdGet), bare(etcd, workers, etcdPut)
	}

	for kind, ms := "", 0; ; {
		if _, err := fmt.Scan(&kind, &ms); err != nil {
			return
		}
		fmt.Println(rate(calls[kind], time.Duration(ms)*time.Millisecond))
	}
}
