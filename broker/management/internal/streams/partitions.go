package streams

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// partition is a stream with its binding keys in a super stream.
type partition struct {
	id   queue.ID
	name string
	keys []string
}

// partitionsOf returns the partitions of a super stream in order. isSuperStream is false if the exchange is missing or is an ordinary one.
func partitionsOf(t *topology.Topology, vhost, name string) (list []partition, isSuperStream bool) {
	x := t.Exchange(vhost, name)
	if x == nil || topology.CheckExchangeDeletion(vhost, name) != nil {
		return nil, false
	}
	var bindings []*topology.Binding
	for b := range t.EachBindingFrom(vhost, name) {
		if q := t.LiveQueue(vhost, b.Destination); !b.ToExchange && q != nil && q.Stream() {
			bindings = append(bindings, b)
		}
	}
	if topology.CheckSuperStream(x, bindings) != nil {
		return nil, false
	}
	slices.SortFunc(bindings, func(a, b *topology.Binding) int {
		return cmp.Or(cmp.Compare(orderOf(a), orderOf(b)), cmp.Compare(a.Serial, b.Serial), strings.Compare(a.Destination, b.Destination))
	})
	index := make(map[string]int, len(bindings))
	for _, b := range bindings {
		i, listed := index[b.Destination]
		if !listed {
			i, index[b.Destination] = len(list), len(list)
			list = append(list, partition{id: t.LiveQueue(vhost, b.Destination).ID, name: b.Destination})
		}
		list[i].keys = append(list[i].keys, b.RoutingKey)
	}
	return list, true
}

func orderOf(b *topology.Binding) int64 {
	order, invalid := typed.Integer(b.Arguments[topology.PartitionOrder])
	if invalid != nil {
		return math.MaxInt64
	}
	return order
}

// possibleSuperStreams returns the exchanges to which a stream is bound like a partition. It does not look at their other bindings.
func possibleSuperStreams(t *topology.Topology, vhost, stream string) (names []string) {
	for _, b := range t.BindingsTo(vhost, stream, false) {
		if x := t.Exchange(vhost, b.Source); x != nil && topology.CheckSuperStream(x, []*topology.Binding{b}) == nil {
			names = append(names, b.Source)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// SuperStreamsOf returns the names of the super streams of which q is a partition.
func SuperStreamsOf(t *topology.Topology, q *topology.Queue) []string {
	if !q.Stream() {
		return nil
	}
	return slices.DeleteFunc(possibleSuperStreams(t, q.VHost, q.Name), func(name string) bool {
		_, isSuperStream := partitionsOf(t, q.VHost, name)
		return !isSuperStream
	})
}
