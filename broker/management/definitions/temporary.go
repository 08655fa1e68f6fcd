package definitions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// This node's definitions can still have a temporary queue whose deletion was acknowledged (see topology.Doubt). They can also have a
// non-durable or auto-delete queue or exchange that the cluster is about to clean up after a node failure or a restart. So an import does not
// skip such objects, but sends the commands. A command waits for the cleanup, and changes nothing if the object survives.

// temporaryTimeout limits the wait for the nodes that decide whether an object survives.
const temporaryTimeout = 30 * time.Second

// redeclareQueue declares q, whose name belongs to a queue that may be gone. It returns the existing queue, or nil if it has created q.
func (i *importer) redeclareQueue(ctx context.Context, e entry, q topology.Queue) (existing *topology.Queue, err error) {
	bounded, cancel := context.WithTimeout(ctx, temporaryTimeout)
	defer cancel()
	result, err := i.declareQueue(bounded, e, q)
	switch {
	case result.Created:
		return nil, err
	case err == nil:
		return result.Queue, nil
	case !isRefusal(err):
		return nil, unverified(ctx, "queue", q.Name, err)
	}
	i.cfg.Topology.View(func(t *topology.Topology) { existing = t.LiveQueue(q.VHost, q.Name) })
	if existing == nil {
		return nil, err
	}
	return existing, nil // the queue exists with other properties
}

// redeclareExchange declares an exchange whose name belongs to an exchange that may be about to be removed.
func (i *importer) redeclareExchange(ctx context.Context, e entry, c topology.DeclareExchange) error {
	bounded, cancel := context.WithTimeout(ctx, temporaryTimeout)
	defer cancel()
	err := i.declare(bounded, c)
	if !isRefusal(err) {
		return unverified(ctx, "exchange", c.Exchange.Name, err)
	}
	var existing *topology.Exchange
	i.cfg.Topology.View(func(t *topology.Topology) { existing = t.Exchange(c.Exchange.VHost, c.Exchange.Name) })
	if existing == nil {
		return err
	}
	i.warnOfDifference(e, topology.CheckExchangeEquivalent(existing, &c.Exchange))
	return nil
}

// rebindTemporary repeats an existing binding of a temporary queue.
func (i *importer) rebindTemporary(ctx context.Context, b topology.Binding) error {
	err := i.declare(ctx, topology.Bind{Binding: b})
	if !isRefusal(err) {
		return unverified(ctx, "queue", b.Destination, err)
	}
	var bound bool
	i.cfg.Topology.View(func(t *topology.Topology) { bound = t.Bound(&b) })
	if bound { // an exclusive queue refuses even a binding that it has
		return nil
	}
	return err
}

// isRefusal reports whether err is the fault of an entry, and not of the cluster.
func isRefusal(err error) bool {
	_, invalid := errors.AsType[spec.InvalidError](err)
	_, refused := errors.AsType[*topology.Error](err)
	return invalid || refused
}

// unverified turns a cluster error into the failure of one entry, so that an unresponsive node cannot stop the import of a starting node.
func unverified(ctx context.Context, kind, name string, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	return spec.Invalid(fmt.Sprintf("cannot verify that the %s %q still exists: %v; import again when all nodes respond", kind, name, err))
}
