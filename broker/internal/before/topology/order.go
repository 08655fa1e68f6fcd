package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// OrderBindings reorders existing bindings of a consistent-hash exchange. The order determines which routing keys map to each binding.
// Unlisted bindings keep their positions. The command is idempotent. It is also atomic, so messages stay routable during the change.
type OrderBindings struct {
	VHost    string
	Bindings []Binding
}

func (OrderBindings) command() {}

// RequireOrdering returns an error if the cluster level is too low for OrderBindings. Older nodes cannot decode that command, so call
// RequireOrdering before proposing it.
func (t *Topology) RequireOrdering() error {
	return t.RequireLevel(level.Fourth, "reordering the bindings of a consistent-hash exchange")
}

// Ordered reports whether the bindings listed in c exist and are already in the requested order.
func (t *Topology) Ordered(c OrderBindings) bool {
	_, serials, err := t.findOrdered(c)
	return err == nil && slices.IsSorted(serials)
}

// findOrdered looks up the bindings listed in c. It returns the stored bindings and their serial numbers.
func (t *Topology) findOrdered(c OrderBindings) (stored []*Binding, serials []uint64, err error) {
	v, err := t.vhost(c.VHost)
	if err != nil {
		return nil, nil, err
	}
	seen := make(map[*Binding]bool)
	for _, b := range c.Bindings {
		old := v.bindings.find(&b)
		switch {
		case old == nil:
			return nil, nil, refuse(ErrNotFound, "no binding from exchange '%s' to %v", b.Source, b.destination())
		case seen[old] || b.Source != c.Bindings[0].Source || v.exchanges[b.Source].RoutingType() != ConsistentHash:
			return nil, nil, refuse(ErrPreconditionFailed, "only distinct bindings of one consistent-hash exchange can be reordered")
		}
		seen[old], stored, serials = true, append(stored, old), append(serials, old.Serial)
	}
	return stored, serials, nil
}

func (t *Topology) orderBindings(c OrderBindings) (Result, error) {
	if err := t.RequireOrdering(); err != nil {
		return Result{}, err
	}
	stored, serials, err := t.findOrdered(c)
	if err != nil {
		return Result{}, err
	}
	slices.Sort(serials)
	v := t.vhosts[c.VHost]
	var removed, added []Change // report all removals before the additions; the bindings swap serial numbers, so a removal could hit a new one
	for i, old := range stored {
		if old.Serial == serials[i] {
			continue
		}
		now := *old // copy, because readers may still hold the old value
		now.Serial = serials[i]
		removed, added = append(removed, v.bindingChange(BindingRemoved, old)), append(added, v.bindingChange(BindingAdded, v.link(now)))
	}
	return Result{Changes: append(removed, added...)}, nil
}

func (w *writer) orderBindings(c OrderBindings) {
	w.string(c.VHost)
	w.uint(uint64(len(c.Bindings)))
	for i := range c.Bindings {
		w.binding(&c.Bindings[i])
	}
}

func (r *reader) orderBindings() OrderBindings {
	c := OrderBindings{VHost: r.string()}
	for n := r.count(); n > 0 && r.err == nil; n-- {
		c.Bindings = append(c.Bindings, r.binding(c.VHost))
	}
	return c
}
