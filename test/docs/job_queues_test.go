//go:build system

package docs

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// onlyConsumed is a shell function that sends the output of all other commands to standard error.
const onlyConsumed = `warrenctl() { if [ "$1" = consume ]; then command warrenctl "$@"; else command warrenctl "$@" >&2; fi; }` + "\n"

// Each shell block must consume the messages in the block that follows it, or none if that is another shell block.
func TestJobQueuesPage(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	node, bin := start(ctx, t).Nodes[0], programs(t, t.TempDir())
	page := Blocks(read(t, root+"/docs/use/job-queues.md"))
	for i, b := range page {
		if b.Language != "sh" {
			continue
		}
		var want string
		if i+1 < len(page) && page[i+1].Language == "" {
			want = page[i+1].Text
		}
		var stderr strings.Builder
		sh := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", onlyConsumed+b.Text)
		sh.Env, sh.Stderr = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "WARREN_DATA="+node.Dir), &stderr
		if out, err := sh.Output(); err != nil || string(out) != want {
			t.Fatalf("%sprinted %q, want %q: %v\n%s", b.Text, out, want, err, &stderr)
		}
	}

	conn, err := amqp.Dial("amqp://guest:guest@" + node.AMQP)
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	for i, want := range []bool{true, true, false} {
		if _, got, err := ch.Get("exports", false); err != nil || got != want {
			t.Fatalf("get %d from exports: got a message: %v, want %v: %v", i+1, got, want, err)
		}
	}
	jobs, err := ch.Consume("exports", "", false, false, false, false, nil)
	check(t, err, ch.Ack(1, false))
	select {
	case d := <-jobs:
		if string(d.Body) != "job" {
			t.Errorf("after an acknowledgement, got %+v, want the third job", d)
		}
	case <-ctx.Done():
		t.Error("an acknowledgement did not release the third job")
	}
}
