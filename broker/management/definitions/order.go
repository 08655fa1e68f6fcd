package definitions

import (
	"context"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

const mqttQueuePrefix = "mqtt-subscription-"

// OrderGroup returns a key shared by bindings that must be created in their original order, or "" if b's order is irrelevant. Order matters
// in two cases. It determines how a consistent-hash exchange distributes messages. And an MQTT subscription whose topic filter has several
// bindings takes its options from the newest one.
func OrderGroup(t *topology.Topology, b *topology.Binding) string {
	switch x := t.Exchange(b.VHost, b.Source); {
	case x != nil && x.RoutingType() == topology.ConsistentHash:
		return fmt.Sprintf("%q", []string{b.VHost, b.Source})
	case strings.HasPrefix(b.Destination, mqttQueuePrefix):
		return fmt.Sprintf("%q", []string{b.VHost, b.Source, b.Destination, b.RoutingKey})
	}
	return ""
}

// sequences splits entries into lists to import concurrently. Bindings whose order matters share a list, which is imported in order.
func (i *importer) sequences(entries []entry) (all [][]entry) {
	positions := make(map[string]int)
	for _, e := range entries {
		var group string
		if e.category == "bindings" {
			b := topology.Binding{VHost: i.vhostOf(e), Source: e.String("source"), Destination: e.String("destination"), RoutingKey: e.String("routing_key")}
			i.cfg.Topology.View(func(t *topology.Topology) { group = OrderGroup(t, &b) })
		}
		if at, ok := positions[group]; ok && group != "" {
			all[at] = append(all[at], e)
			continue
		}
		positions[group] = len(all)
		all = append(all, []entry{e})
	}
	return all
}

// noteOrder records the position of a binding marked "reorder", so that its exchange's bindings can later be sorted into file order.
func (i *importer) noteOrder(e entry, b topology.Binding) error {
	reorder, reason := e.Bool("reorder")
	if !reorder || i.cfg.KeepExisting {
		return spec.Invalid(reason)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	id := objectID{"exchanges", b.VHost, b.Source}
	i.rings[id] = append(i.rings[id], b)
	return nil
}

// ringEntries returns a synthetic import entry for each exchange that has bindings marked "reorder".
func (i *importer) ringEntries() (entries []entry) {
	for id := range i.rings {
		entries = append(entries, entry{spec.Object{"vhost": id.vhost, "name": id.name}, id.kind, -1})
	}
	return entries
}

// reorder sorts an exchange's bindings into file order. It applies only to bindings with the field "reorder".
func (i *importer) reorder(ctx context.Context, e entry) (err error) {
	id := objectID{e.category, e.String("vhost"), e.String("name")}
	c := topology.OrderBindings{VHost: id.vhost, Bindings: i.rings[id]}
	var ordered bool
	i.cfg.Topology.View(func(t *topology.Topology) { ordered, err = t.Ordered(c), t.RequireOrdering() })
	switch {
	case ordered:
		return nil
	case err != nil:
		return err
	}
	if _, err := i.cfg.Topology.Apply(ctx, c); err != nil {
		return err
	}
	i.cfg.Audit("exchange.reordered", "vhost", id.vhost, "exchange", id.name)
	return nil
}
