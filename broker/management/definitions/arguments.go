package definitions

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/spec"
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

// legacy reports whether an entry's "legacy_arguments" flag applies. The object is then declared as it was before cluster level 3, when
// x-message-deduplication had no effect.
func (i *importer) legacy(e entry) (bool, error) {
	legacy, reason := e.Bool("legacy_arguments")
	if !legacy {
		return false, spec.Invalid(reason)
	}
	var at uint64
	i.cfg.Topology.View(func(t *topology.Topology) { at = t.Level() })
	if at == level.Third {
		i.warn(e, "legacy_arguments needs cluster level 4, so any x-message-deduplication argument takes effect")
	}
	return at >= level.Fourth, nil
}

// warnOfDeduplication tells the operator whether an imported queue will drop duplicates. The warning is needed because the exporting broker
// may have ignored the queue's deduplication argument or interpreted it differently.
func (i *importer) warnOfDeduplication(e entry, vhost, name string, created bool) {
	var warning string
	i.cfg.Topology.View(func(t *topology.Topology) {
		q := t.Queue(vhost, name)
		if q == nil {
			return
		}
		if d := t.Deduplication(q); t.AwaitsOptIn(q) {
			warning = "x-message-deduplication has no effect until a policy sets message-deduplication to true, because the queue was declared below cluster level 3"
		} else if d.Enabled() && created {
			warning = fmt.Sprintf("it drops a message whose x-deduplication-header or message_id it has stored in the last %v, even if that message was acknowledged",
				time.Duration(d.TTL)*time.Millisecond)
		}
	})
	if warning != "" {
		i.warn(e, warning)
	}
}
