package trandb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	pb "trandb/sdk/go/trandbv1"
)

// voteTime is how long silent addresses can delay the choice of a cluster.
const voteTime = 2 * time.Second

// cluster selects a cluster, discovers its nodes and balances calls over them.
type cluster struct {
	security  credentials.TransportCredentials
	discovery bool
	lifetime  context.Context
	stop      context.CancelFunc
	monitors  sync.WaitGroup

	mu sync.Mutex
	// id and metadata are constant once connect has returned.
	id       string
	metadata metadata.MD
	nodes    []*node
	next     int
	// When the latest successful probe of any node was sent.
	answeredAt time.Time
}

func (c *cluster) connect(ctx context.Context, addresses []string) (err error) {
	c.lifetime, c.stop = context.WithCancel(context.Background())
	c.mu.Lock()
	for _, address := range addresses {
		err = errors.Join(err, c.add(address, true))
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}

	deadline, _ := ctx.Deadline()
	patientUntil := time.Now().Add(min(voteTime, time.Until(deadline)/2))
	for {
		err = c.pin(time.Now().Before(patientUntil))
		if !retryable(err) || !sleep(ctx, 5*time.Millisecond) {
			return err
		}
	}
}

func (c *cluster) close() {
	c.stop()
	c.monitors.Wait()
}

// route is a rule for choosing among the healthiest nodes.
type route int

const (
	roundRobin route = iota
	// near takes the first in the order of the addresses.
	near
)

// pick returns one of the healthiest nodes.
func (c *cluster) pick(r route) (*node, error) {
	if c.lifetime.Err() != nil {
		return nil, errorf(ErrInvalid, "the client is closed")
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	first, best, bestRank := c.next, 0, unreachable
	if r == near {
		first = 0
	}
	for step := 0; step < len(c.nodes) && bestRank != healthy; step++ {
		index := (first + step) % len(c.nodes)
		if rank := c.nodes[index].rank(); rank < bestRank {
			best, bestRank = index, rank
		}
	}
	if bestRank == unreachable {
		return nil, c.unreachableError()
	}
	if r == roundRobin {
		c.next = best + 1
	}
	return c.nodes[best], nil
}

func (c *cluster) responsive(n *node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return n.rank() < silent
}

func (c *cluster) unreachableError() error {
	var reasons []string
	for _, n := range c.nodes {
		if errors.Is(n.probeError, ErrUnauthenticated) || errors.Is(n.probeError, ErrDenied) {
			return n.probeError
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", n.address, cmp.Or(n.probeError, errors.New("no response"))))
	}
	return errorf(ErrUnavailable, "no node is reachable (%s)", strings.Join(reasons, "; "))
}

func (c *cluster) pin(patient bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	votes, pending := map[string]int{}, 0
	for _, n := range c.nodes {
		if n.reachable {
			votes[n.topology.ClusterId]++
		} else if patient && n.probeError == nil {
			pending++
		}
	}
	ids := append(slices.SortedFunc(maps.Keys(votes), func(a, b string) int { return votes[b] - votes[a] }), "", "")
	switch {
	case votes[ids[0]] > votes[ids[1]]+pending:
	case pending > 0:
		return errorf(ErrUnavailable, "%d addresses have not answered", pending)
	case len(votes) > 0:
		return errorf(ErrInvalid, "the addresses belong to different clusters: %s and %s", ids[0], ids[1])
	default:
		return c.unreachableError()
	}

	c.id = ids[0]
	c.metadata = metadata.Join(c.metadata, metadata.Pairs("trandb-cluster", c.id))
	var topology *pb.GetTopologyResponse
	for _, n := range c.nodes {
		if n.reachable = n.reachable && n.topology.ClusterId == c.id; n.reachable {
			topology = n.topology
		}
	}
	c.discover(topology)
	return nil
}

func (c *cluster) add(address string, configured bool) error {
	if slices.ContainsFunc(c.nodes, func(n *node) bool { return n.address == address }) {
		return nil
	}
	conn, err := dial(address, c.security)
	if err != nil {
		return err
	}
	n := &node{address: address, configured: configured}
	n.conn.Store(conn)
	c.nodes = append(c.nodes, n)
	c.monitors.Go(func() { c.monitor(n) })
	return nil
}

func (c *cluster) discover(topology *pb.GetTopologyResponse) {
	if !c.discovery {
		return
	}
	covered, wanted := map[uint32]bool{}, map[string]bool{}
	for _, n := range c.nodes {
		if n.configured && n.reachable {
			covered[n.topology.NodeId] = true
		}
	}
	for _, peer := range topology.Nodes {
		if peer.GrpcAddress != "" && !covered[peer.Id] {
			wanted[peer.GrpcAddress] = c.add(peer.GrpcAddress, false) == nil
		}
	}
	for _, n := range c.nodes {
		n.redundant = !n.configured && !wanted[n.address]
	}
}
