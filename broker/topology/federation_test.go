package topology

import (
	"errors"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestAFederationUpstreamExchangeNeedsLevel3AndAHopLimit(t *testing.T) {
	top := atLevel(level.Second)
	refused := func(c Command, want string) {
		t.Helper()
		if _, err := top.Apply(c); !errors.Is(err, ErrPreconditionFailed) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", c, err, want)
		}
	}
	valid := ofType("x", FederationUpstream, Arguments{MaxHops: int64(1)})
	refused(valid, "needs cluster level 3")
	top.SetLevel(level.Third)
	refused(ofType("x", FederationUpstream, nil), "Argument x-max-hops missing")
	refused(ofType("x", FederationUpstream, Arguments{MaxHops: int32(1)}), "Argument x-max-hops must be of type long")
	refused(ofType("x", Delayed, Arguments{delayedType: FederationUpstream}), "can't be used")
	must(t, top, valid, valid)
	refused(ofType("x", FederationUpstream, Arguments{MaxHops: int64(2)}), "inequivalent arg 'x-max-hops'")
	restored, err := RestoreTopology(top.AppendSnapshot(nil))
	if err != nil || restored.Exchange("/", "x").Type != FederationUpstream {
		t.Fatalf("the snapshot does not restore the exchange: %v", err)
	}
}
