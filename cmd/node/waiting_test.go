package node_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/ports"
)

func TestANodeThatWaitsForItsClusterAnswersOnItsControlSocket(t *testing.T) {
	t.Parallel()
	free, err := ports.Addresses(3)
	if err != nil {
		t.Fatal(err)
	}
	cfg := node.Config{
		Name: "n1", DataDir: t.TempDir(), Expect: 3, Seeds: free[:1], Gossip: free[0], Peer: free[1], Listen: free[2],
		StopTimeout: live.Patience, StallTimeout: live.Patience, Logger: slog.New(slog.DiscardHandler), World: node.World{Segments: 1 << 20},
	}
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- node.Run(ctx, cfg) }()

	client := control.NewClient(cfg.DataDir)
	self, err := client.Self(ctx)
	for ; err != nil; self, err = client.Self(ctx) {
		select {
		case failure := <-ended:
			t.Fatalf("the node ended (%v) before it responded: %v", failure, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
	const awaited = "its cluster to form (nodes found: 1, expected: 3)"
	if self.Ready || self.Waiting != awaited {
		t.Errorf("the node reports %+v", self)
	}
	for _, path := range []string{"/ready", "/status", control.Path("queues"), control.Path("health", "checks", "alarms")} {
		_, err := client.Read(ctx, path)
		if r, refused := errors.AsType[*control.Refusal](err); !refused || r.Code != http.StatusServiceUnavailable || !strings.Contains(r.Reason, awaited) {
			t.Errorf("%s: %v", path, err)
		}
	}
	if err := client.Post(ctx, "/stop", nil, nil); err != nil && !errors.Is(err, control.ErrUnreachable) { // the node may exit before it responds
		t.Error(err)
	}
	if err := <-ended; err != nil || ctx.Err() != nil {
		t.Errorf("the node did not stop cleanly: %v, %v", err, ctx.Err())
	}
}
