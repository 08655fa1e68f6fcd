package definitions

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// IsPartitionBinding reports whether a binding in a definitions file makes its destination a partition of a super stream.
func IsPartitionBinding(fields map[string]any) bool {
	args, _ := fields["arguments"].(map[string]any)
	typed, _ := fields["typed_arguments"].(map[string]any)
	return fields["destination_type"] == "queue" && (args[topology.PartitionOrder] != nil || typed[topology.PartitionOrder] != nil)
}

// superStream collects the parts of a super stream in the file. Clients hash over the list of partitions and keep it, so the exchange and
// the partitions' bindings are imported with one command, after the streams.
type superStream struct {
	partitions []entry
	exchange   *entry // set if the exchange is new and waits for that command
	declare    topology.DeclareExchange
}

// superStreams imports the super streams of a file. Below level 5 it finds none, and their parts are imported one by one.
type superStreams struct {
	*importer
	found    map[objectID]*superStream // by exchange; the keys do not change after findSuperStreams
	bindings []entry                   // all bindings in the file
}

func (i *importer) findSuperStreams() *superStreams {
	s := &superStreams{importer: i, found: make(map[objectID]*superStream), bindings: i.entries("bindings")}
	var at uint64
	i.cfg.Topology.View(func(t *topology.Topology) { at = t.Level() })
	for _, e := range s.bindings {
		if at >= level.Fifth && IsPartitionBinding(e.Object) && e.String("source") != "" {
			s.found[s.sourceOf(e)] = new(superStream)
		}
	}
	return s
}

func (s *superStreams) sourceOf(binding entry) objectID {
	return objectID{"exchanges", s.vhostOf(binding), binding.String("source")}
}

// postpone reports whether a new exchange belongs to a super stream, and will be declared with its bindings.
func (s *superStreams) postpone(e entry, c topology.DeclareExchange) bool {
	one := s.found[objectID{"exchanges", c.Exchange.VHost, c.Exchange.Name}]
	if one == nil || c.Exchange.Type != topology.Direct {
		return false
	}
	one.exchange, one.declare = &e, c
	return true
}

// claim moves the partitions' bindings out of s.bindings, and returns a synthetic entry for each super stream. Call it after the queues
// are imported.
func (s *superStreams) claim() (entries []entry) {
	var others []entry
	s.cfg.Topology.View(func(t *topology.Topology) {
		for id, one := range s.found {
			if x := t.Exchange(id.vhost, id.name); one.exchange == nil && x != nil && x.Durable && !x.AutoDelete {
				one.declare.Exchange = *x
			}
			if one.declare.Exchange.Type == topology.Direct {
				entries = append(entries, entry{spec.Object{"vhost": id.vhost, "name": id.name}, id.kind, -1})
			}
		}
		for _, e := range s.bindings {
			one, q := s.found[s.sourceOf(e)], t.Queue(s.vhostOf(e), e.String("destination"))
			if one == nil || one.declare.Exchange.Type != topology.Direct || !IsPartitionBinding(e.Object) || (q != nil && !q.Stream()) {
				others = append(others, e)
			} else {
				one.partitions = append(one.partitions, e)
			}
		}
	})
	s.bindings = others
	return entries
}

// add imports one super stream, and reports the outcome for each of its entries. If one of them is invalid, it imports none.
func (s *superStreams) add(ctx context.Context, e entry) error {
	one := s.found[objectID{e.category, e.String("vhost"), e.String("name")}]
	c, parts := topology.BindPartitions{Declare: one.declare}, []entry(nil)
	var outcome error
	for _, p := range one.partitions {
		b, missing, err := s.partition(p)
		if err == nil && missing {
			parts, c.Bindings = append(parts, p), append(c.Bindings, b)
			continue
		}
		if err != nil {
			outcome = spec.Invalid(fmt.Sprintf("the binding of partition %q was not imported, and a super stream is imported whole or not at all",
				p.String("destination")))
		}
		if err := s.record(p, err); err != nil {
			return err
		}
	}
	if one.exchange != nil {
		parts = append(parts, *one.exchange)
	}
	if outcome == nil && len(parts) > 0 {
		outcome = s.bind(ctx, c)
	}
	for _, part := range parts {
		if err := s.record(part, outcome); err != nil {
			return err
		}
	}
	return errDeferred // the synthetic entry has no outcome of its own
}

// partition validates a partition's binding, and reports whether the cluster lacks it.
func (s *superStreams) partition(e entry) (b topology.Binding, missing bool, err error) {
	if b, err = s.parseBinding(e); err != nil {
		return b, false, err
	}
	var hasStream bool
	s.cfg.Topology.View(func(t *topology.Topology) { missing, hasStream = !t.Bound(&b), t.Queue(b.VHost, b.Destination) != nil })
	if !hasStream {
		err = s.missingQueue(b.VHost, b.Destination)
	}
	return b, missing, err
}

func (s *superStreams) bind(ctx context.Context, c topology.BindPartitions) error {
	result, err := s.cfg.Topology.Apply(ctx, c)
	for i := range result.Changes {
		if what, attrs := audit.Change(&result.Changes[i]); what != "" {
			s.cfg.Audit(what, attrs...)
		}
	}
	return err
}
