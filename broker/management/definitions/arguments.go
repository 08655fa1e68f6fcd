package definitions

import (
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// copiesBroker reports whether the file holds what a broker has stored, as opposed to what a person has written. A stored value must keep
// its meaning, even if it had no effect. Restores and migrations may omit the product name, but always pause links.
func (i *importer) copiesBroker() bool {
	return i.cfg.PauseLinks || i.file.fromCtl || i.file.Object["product_name"] != nil
}

// prepareArguments returns the arguments with which to declare an entry's queue or exchange, and warns of probable mistakes in them. It
// converts values as a declaration by a client does, unless the file copies a broker.
func (i *importer) prepareArguments(e entry, vhost, name string, kind arguments.Kind, declared topology.Arguments) topology.Arguments {
	i.cfg.Topology.View(func(t *topology.Topology) {
		if i.copiesBroker() || t.Level() < level.Fourth {
			return
		}
		var stored topology.Arguments
		if q := t.LiveQueue(vhost, name); kind == arguments.Queue && q != nil {
			stored = q.Arguments
		} else if x := t.Exchange(vhost, name); kind == arguments.Exchange && x != nil {
			stored = x.Arguments
		}
		declared = kind.Canonical(declared, stored)
	})
	if kind == arguments.Queue {
		var warnings []string
		declared, warnings = arguments.RepairImported(declared)
		i.warn(e, warnings...)
	}
	i.warn(e, kind.Warnings(declared)...)
	i.warn(e, kind.Ineffective(declared)...)
	return declared
}
