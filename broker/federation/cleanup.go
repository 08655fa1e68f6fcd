package federation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

const cleanupTimeout = 10 * time.Second

// leftovers describes the upstream queue that remains if the link is removed without cleanup. See worker.Spec.Leftovers.
func leftovers(l *Link, cluster string) string {
	if l.Type != ExchangeLink || l.Upstream.KeepsResources || len(l.Upstream.URIs) == 0 {
		return ""
	}
	uri := l.Upstream.URIs[0].WithDefaultVHost(l.VHost)
	return fmt.Sprintf("the queue %q on %v may still be collecting messages; delete it there unless another link uses it",
		upstreamQueueName(l, uri.VHost(), cluster), uri)
}

// cleanUp deletes a removed link's objects from the upstream, unless another link uses them.
// If the cleanup fails, the supervisor logs a warning about the objects left behind.
func (x *exchangeLink) cleanUp(ctx context.Context) {
	if x.link.Upstream.KeepsResources {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := x.deleteUnusedObjects(ctx); err != nil {
		x.handle.Logger().Warn("cannot clean up the upstream of a removed federation link", "queue", x.queue, "error", err)
		return
	}
	x.handle.CleanedUp()
}

func (x *exchangeLink) deleteUnusedObjects(ctx context.Context) error {
	var remaining []*Link
	x.view(func(t *topology.Topology) { remaining = exchangeLinks(t, x.link.VHost, x.link.Name) })
	for _, other := range remaining {
		if shared, err := x.sharesQueue(ctx, other); err != nil {
			return fmt.Errorf("cannot tell whether upstream %q uses the same queue: %w", other.Upstream.Name, err)
		} else if shared {
			return nil
		}
	}
	for _, suffix := range []string{"A", "B"} {
		if err := x.call(ctx, &wire.ExchangeDelete{Exchange: x.internal(suffix)}); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(remaining, func(l *Link) bool { return l.Upstream.Name == x.link.Upstream.Name }) {
		x.handle.Logger().Warn("upstream queue unbound and kept, because the upstream now names another exchange; drain and delete the queue", "queue", x.queue)
		return nil
	}
	return x.call(ctx, &wire.QueueDelete{Queue: x.queue})
}

// sharesQueue reports whether another link of the same exchange uses this link's upstream queue. Different addresses can lead to the same
// cluster, so sharesQueue connects to the other upstream and compares the cluster names.
func (x *exchangeLink) sharesQueue(ctx context.Context, other *Link) (bool, error) {
	if other.Err != nil {
		return false, other.Err
	}
	if other.Upstream.Exchange != x.link.Upstream.Exchange {
		return false, nil
	}
	if other.Upstream.Name == x.link.Upstream.Name {
		return true, nil
	}
	var err error
	for _, uri := range other.Upstream.URIs {
		if uri = uri.WithDefaultVHost(other.VHost); uri.VHost() != x.upstreamVHost {
			continue
		}
		if slices.ContainsFunc(x.link.Upstream.URIs, func(own amqpclient.URI) bool { return own.WithDefaultVHost(other.VHost).SameTarget(uri) }) {
			return true, nil
		}
		var name string
		if name, err = x.clusterNameOf(ctx, other, uri); err == nil {
			return name == x.upstreamCluster, nil
		}
	}
	return false, err
}

// clusterNameOf connects to a URI of another link and returns the cluster name. It fails if that link is paused.
func (x *exchangeLink) clusterNameOf(ctx context.Context, other *Link, uri amqpclient.URI) (string, error) {
	var state topology.Link
	x.view(func(t *topology.Topology) { state, _ = t.Link(other.VHost, UpstreamComponent, other.Upstream.Name) })
	if state.Pause != topology.NotPaused {
		return "", errors.New("it is paused")
	}
	conn, err := amqpclient.Dial(ctx, uri, x.client)
	if err != nil {
		return "", err
	}
	defer x.closeConnection(conn)
	return conn.ClusterName(), nil
}
