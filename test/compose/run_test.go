//go:build long

package compose

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// The test follows the first steps of docs/operate/deploying.md: it runs `make image` and starts a single node. A new container on the same
// volume must still have the node's messages.
func TestANodeRunsFromTheImage(t *testing.T) {
	engine(t)
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	p := &project{name: fmt.Sprintf("warren-image-%d", os.Getpid()), env: os.Environ()}
	p.must(ctx, t, "make", "-C", root, "image", "IMAGE="+p.name, "PGO=off") // TestImageVariants compiles with the profile
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), takedown)
		defer cancel()
		p.must(ctx, t, "docker", "rm", "--force", p.name)
		p.must(ctx, t, "docker", "volume", "rm", "--force", p.name)
		p.must(ctx, t, "docker", "rmi", "--force", p.name)
	})
	run := func() {
		p.must(ctx, t, "docker", "run", "-d", "--name", p.name, "--hostname", "n1", "-v", p.name+":/var/lib/warren",
			"--health-interval", "1s", p.name) // check health more often than the image's default of every 10 s
	}
	run()
	tool := func(args ...string) string {
		return p.must(ctx, t, append([]string{"docker", "exec", p.name, "warrenctl", "-s"}, args...)...)
	}
	tool("await_startup", "-t", "60")
	if process := strings.Fields(p.must(ctx, t, "docker", "top", p.name, "-eo", "pid,uid,gid")); len(process) != 6 || process[4] != "999" || process[5] != "999" {
		t.Errorf("processes: %v, want one owned by user 999", process) // the 6 expected fields are 3 column headers and one process's PID, UID and GID
	}
	p.healthy(ctx, t)
	tool("declare_queue", "kept")
	tool("publish", "kept", "a message")
	p.must(ctx, t, "docker", "stop", p.name)
	p.must(ctx, t, "docker", "rm", p.name)
	run()
	tool("await_startup", "-t", "60")
	if got := tool("list_messages", "kept", "payload"); got != "a message" {
		t.Errorf("in a new container the queue has %q", got)
	}
}

// healthy waits until the image's health check passes.
func (p *project) healthy(ctx context.Context, t *testing.T) {
	t.Helper()
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for {
		health := p.must(ctx, t, "docker", "inspect", "--format", "{{json .State.Health}}", p.name)
		if strings.Contains(health, `"Status":"healthy"`) {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("it never becomes healthy: %s", health)
		}
	}
}
