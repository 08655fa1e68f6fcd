package cluster

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

// Well is the response of a passing probe.
const Well = "200 OK: ok"

// AwaitProbe waits until the named probe ("live", "ready" or "startup") responds with want.
func (n *Node) AwaitProbe(ctx context.Context, name, want string) error {
	return wait.Poll(ctx, 100*time.Millisecond, func() error {
		if got := n.Probe(ctx, name); got != want {
			return fmt.Errorf("the %s probe of %s returned %s, want %s", name, n.Name, got, want)
		}
		return nil
	})
}

// Probe returns a probe's response, or the error text if the request fails.
func (n *Node) Probe(ctx context.Context, name string) string {
	status, body, err := httpcall.Do(ctx, http.DefaultClient, http.MethodGet, "http://"+n.Metrics+"/healthz/"+name, "")
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s: %s", status, http.StatusText(status), strings.TrimSpace(string(body)))
}
