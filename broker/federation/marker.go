package federation

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/revert"
)

// A marker is an empty upstream exchange with a random name. A link declares one after its bindings, and saves the name in its checkpoint.
// An upstream that lacks the marker has therefore gone back to before those bindings. The marker is bound to the link's internal exchange
// and is auto-delete, so it needs no cleanup.
const markerPrefix = "federation: marker "

// wantsMarker reports whether the link may declare a marker. Releases before level 7 cannot read a checkpoint that has one.
func (x *exchangeLink) wantsMarker() (supported bool) {
	x.view(func(t *topology.Topology) { supported = t.Level() >= level.Seventh })
	return supported && !x.markerRefused
}

// newMarker declares a marker, and returns the random part of its name. The result is empty if the link must work without a marker.
func (x *exchangeLink) newMarker(ctx context.Context) (string, error) {
	if !x.wantsMarker() {
		return "", nil
	}
	marker := rand.Text()
	name := markerPrefix + marker
	err := x.call(ctx, &wire.ExchangeDeclare{
		Exchange: name, Type: topology.Fanout, Durable: true, AutoDelete: true, Internal: true, Arguments: wire.Table{internalPurpose: "federation"},
	})
	if err == nil {
		if err = x.call(ctx, &wire.ExchangeBind{Source: name, Destination: x.internal(x.suffix)}); err == nil {
			return marker, nil
		}
		if err := x.deleteMarker(ctx, marker); err != nil {
			return "", err
		}
	}
	if !amqpclient.HasCode(err, wire.AccessRefused) && !amqpclient.HasCode(err, wire.PreconditionFailed) {
		return "", fmt.Errorf("cannot declare upstream exchange %q: %w", name, err)
	}
	x.markerRefused = true
	x.handle.Logger().Warn("the upstream refuses the link's marker exchange, so a restore of the upstream can go unreported", "error", err)
	return "", nil
}

func (x *exchangeLink) deleteMarker(ctx context.Context, marker string) error {
	if err := x.call(ctx, &wire.ExchangeDelete{Exchange: markerPrefix + marker}); err != nil {
		return fmt.Errorf("cannot delete upstream exchange %q: %w", markerPrefix+marker, err)
	}
	return nil
}

// renewMarker replaces the marker if the link has changed bindings since it was declared. A link that connected below level 7 gets its
// first marker here.
func (x *exchangeLink) renewMarker(ctx context.Context) error {
	old := x.marker
	if (old != "" && !x.unmarked) || !x.wantsMarker() {
		return nil
	}
	if err := x.mark(ctx); err != nil || old == "" {
		return err
	}
	return x.deleteMarker(ctx, old)
}

// mark saves the link's suffix with a new marker.
func (x *exchangeLink) mark(ctx context.Context) (err error) {
	if x.marker, err = x.newMarker(ctx); err != nil {
		return err
	}
	x.unmarked = false
	return x.save(ctx, x.suffix)
}

func (x *exchangeLink) noteRevert() {
	x.reverts.Note(revert.Event{
		Cause: "federation_went_back", VHost: x.link.VHost,
		What: fmt.Sprintf("the upstream of the federated exchange %q in vhost %q had older or newer bindings than this cluster "+
			"recorded, so the link copies them again", x.link.Name, x.link.VHost),
		Loss: "messages that were published upstream while a binding was missing there",
	})
}
