package stream

import (
	"context"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// metadata gives a client the addresses to connect to.
type metadata struct{ c *conn }

// connectionProperties returns this node's address for the response to Open. Behind a load balancer, a client reconnects until that address
// equals the one that it chose from Metadata.
func (m metadata) connectionProperties() map[string]string {
	host, port := m.c.server.advertise(m.c.nc, "")
	return map[string]string{"advertised_host": host, "advertised_port": strconv.Itoa(port)}
}

func (m metadata) locate(ctx context.Context, streams []string) *frame.MetadataResponse {
	c, r := m.c, new(frame.MetadataResponse)
	brokers := brokerList{c: c, byNode: make(map[string]uint16)}
	brokers.reference("")
	// After MetadataUpdate from one node, the JavaScript client asks another whether the stream exists, and crashes on a stale response.
	core.StreamAdmin{Session: c.session}.CatchUp(ctx)
	var outage error
	for _, name := range streams {
		s := frame.StreamMetadata{Stream: name, Code: frame.Unavailable, Leader: frame.NoLeader}
		if outage == nil { // do not wait for the same timeout once per stream
			leader, replicas, err := core.StreamAdmin{Session: c.session}.Locate(ctx, name)
			s.Code = c.result(frame.KeyMetadata, err)
			switch {
			case err == nil:
				brokers.place(&s, leader, replicas)
			case temporary(err):
				outage = err
			}
		}
		r.Streams = append(r.Streams, s)
	}
	r.Brokers = brokers.list
	return r
}

// brokerList numbers the distinct addresses of one Metadata response.
type brokerList struct {
	c      *conn
	list   []frame.Broker
	byNode map[string]uint16
}

func (b *brokerList) reference(node string) uint16 {
	if reference, ok := b.byNode[node]; ok {
		return reference
	}
	host, port := b.c.server.advertise(b.c.nc, node)
	i := slices.IndexFunc(b.list, func(known frame.Broker) bool { return known.Host == host && known.Port == uint32(port) })
	if i < 0 {
		i = len(b.list)
		b.list = append(b.list, frame.Broker{Reference: uint16(i), Host: host, Port: uint32(port)})
	}
	b.byNode[node] = uint16(i)
	return uint16(i)
}

// place sets a stream's leader and replicas. A replica stays in the list if it has the leader's address, as it does when all nodes advertise
// one load balancer, because some clients consume only from replicas.
func (b *brokerList) place(s *frame.StreamMetadata, leader string, members []string) {
	if leader != "" {
		s.Leader = b.reference(leader)
	}
	for _, node := range members {
		if node == leader {
			continue
		}
		if reference := b.reference(node); !slices.Contains(s.Replicas, reference) {
			s.Replicas = append(s.Replicas, reference)
		}
	}
}
