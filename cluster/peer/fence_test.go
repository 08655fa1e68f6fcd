package peer

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// startCopy starts a second process of node b@1 on another host.
func startCopy(t *testing.T, network *memconn.Network, epoch uint64) *node {
	return startNodeOn(t, "b@1", epoch, otherListener(network), addresses{}, network.Dialer("elsewhere"), asProcess(2))
}

func mustCall(t *testing.T, from *node, to string) {
	t.Helper()
	if err := call(t, from, to); err != nil {
		t.Fatalf("%s calls %s: %v", from.id, to, err)
	}
}

func wantFenced(t *testing.T, n *node, want bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := n.conns.AwaitFenced(ctx); errors.Is(err, ErrFenced) != want {
		t.Errorf("%s with epoch %d: AwaitFenced = %v, want fenced %t", n.id, n.identity.Epoch, err, want)
	}
}

func TestDuplicateProcessWithoutANewerEpochIsFenced(t *testing.T) {
	for name, epoch := range map[string]uint64{"older epoch": 4, "same epoch": 5} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				network := memconn.New()
				a, original := startNode(t, network, "a@1", 1), startNode(t, network, "b@1", 5)
				mustCall(t, original, a.id)
				mustCall(t, a, original.id)
				copied := startCopy(t, network, epoch)
				if _, err := copied.conns.Conn(a.id); err != nil {
					t.Fatal(err)
				}
				wantFenced(t, copied, true)
				wantFenced(t, original, false)
				mustCall(t, a, original.id)
			})
		})
	}
}

func TestNewerProcessFencesTheConnectedOlderOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		a, original := startNode(t, network, "a@1", 1), startNode(t, network, "b@1", 5)
		mustCall(t, original, a.id)
		mustCall(t, a, original.id)
		time.Sleep(time.Second)
		copied := startCopy(t, network, 6)
		mustCall(t, copied, a.id)
		if err := call(t, original, a.id); err == nil {
			t.Error("the older process is still served")
		}
		if err := call(t, a, original.id); err == nil {
			t.Error("the older process still answers, so it could vote")
		}
		time.Sleep(time.Second)
		if a.conns.Up(original.id) || original.conns.Up(a.id) {
			t.Error("a link to or from the older process is still up")
		}
		wantFenced(t, original, true)
		wantFenced(t, copied, false)
		wantFenced(t, a, false)
	})
}

// A clone made from a stopped node starts with the same process epoch as the original.
func TestClonedNodeIsFencedEvenIfItHasTheSameEpochAsTheOriginal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		a := startNode(t, network, "a@1", 1, func(_ *Identity, _ *ServerConfig, c *ConnsConfig, _ *TransportsConfig) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx, "elsewhere:1") }
		})
		original := startNode(t, network, "b@1", 5)
		mustCall(t, original, a.id)
		copied := startCopy(t, network, 5)
		if err := call(t, a, copied.id); !Refused(err) {
			t.Errorf("a call that reaches the copy: %v, want a refusal", err)
		}
		mustCall(t, original, a.id)
		wantFenced(t, copied, true)
		wantFenced(t, original, false)
	})
}
