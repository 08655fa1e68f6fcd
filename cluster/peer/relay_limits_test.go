package peer

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// onlyMembers resolves the IDs in voters and nothing else.
type onlyMembers struct{}

func (onlyMembers) Address(serverID string) (string, bool) {
	for _, v := range voters {
		if v == serverID {
			return addresses{}.Address(serverID)
		}
	}
	return "", false
}

func openTunnel(ctx context.Context, t *testing.T, from *node, relay, target string) error {
	t.Helper()
	c, err := from.conns.conn(relay)
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.openTunnel(ctx, target)
	return err
}

func TestRelayConnectsOnlyClusterMembers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		a := startNode(t, network, "a@1", 1)
		startNode(t, network, "b@1", 1, func(_ *Identity, _ *ServerConfig, c *ConnsConfig, _ *TransportsConfig) { c.Resolver = onlyMembers{} })
		startNode(t, network, "c@1", 1)
		foreign, fresh := startNode(t, network, "x@1", 1, inCluster("c2")), startNode(t, network, "y@1", 1, inCluster(""))
		for _, test := range []struct {
			name   string
			from   *node
			target string
			want   codes.Code
		}{
			{"a member", a, "c@1", codes.OK},
			{"a caller of another cluster", foreign, "c@1", codes.PermissionDenied},
			{"a caller without a cluster", fresh, "c@1", codes.FailedPrecondition},
			{"a target that is not a member", a, "x@1", codes.Unavailable},
			{"an address as the target", a, "c:1", codes.Unavailable},
			{"the second leg of a tunnel, which ends at its server", a, "b@1", codes.OK},
			{"the caller as the target", a, "a@1", codes.InvalidArgument},
		} {
			if err := openTunnel(t.Context(), t, test.from, "b@1", test.target); status.Code(err) != test.want {
				t.Errorf("%s: %v, want %v", test.name, err, test.want)
			}
		}
	})
}

func TestRelayLimitsItsTunnelsAndFreesThem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		a := startNode(t, network, "a@1", 1)
		startNode(t, network, "b@1", 1)
		startNode(t, network, "c@1", 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range maxTunnels {
			must(t, openTunnel(ctx, t, a, "b@1", "c@1"))
		}
		if err := openTunnel(ctx, t, a, "b@1", "c@1"); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a tunnel beyond the limit: %v", err)
		}
		cancel()
		time.Sleep(time.Millisecond)
		if err := openTunnel(t.Context(), t, a, "b@1", "c@1"); err != nil {
			t.Errorf("after the others were closed: %v", err)
		}
	})
}
