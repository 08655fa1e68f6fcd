//go:build system

package promises

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// These timeouts only guard against a hang.
const (
	patience     = 3 * time.Minute  // for one event
	testPatience = 20 * time.Minute // for all steps of a test with one release
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func within(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// eventually calls try() until it succeeds. On timeout, the test fails with the last error.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(pause)
	}
}

// names is a set of public names, such as "GET /api/queues: [].name".
type names map[string]bool

// missing returns an error listing the released names that are not in current.
func (released names) missing(current names) error {
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(released)), func(name string) bool { return current[name] })
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d released names are missing from the current build:\n\t%s", len(lost), len(released), strings.Join(lost, "\n\t"))
}

// require fails the test unless n contains the sample names. It guards against a broken test that finds no names.
func (n names) require(t *testing.T, samples ...string) {
	t.Helper()
	check(t, n.lacks(samples))
	t.Logf("%d released names", len(n))
}

// lacks returns an error if n does not contain all the sample names.
func (n names) lacks(samples []string) error {
	if absent := slices.DeleteFunc(slices.Clone(samples), func(name string) bool { return n[name] }); len(absent) > 0 {
		return fmt.Errorf("%q are not among the %d names collected from the release; the test cannot read this release", absent, len(n))
	}
	return nil
}

func (n names) addIf(present bool, name string) {
	if present {
		n[name] = true
	}
}

// addFields adds the path of every field in a decoded JSON value.
func (n names) addFields(path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, field := range v {
			n[path+"."+key] = true
			n.addFields(path+"."+key, field)
		}
	case []any:
		for _, element := range v {
			n.addFields(path+"[]", element)
		}
	}
}

// output is the result of a command.
type output struct {
	stdout, stderr string
	code           int
}

// run executes b's binary with program as argv[0]. env is the complete environment.
func (b build) run(t *testing.T, program string, env []string, args ...string) output {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, b.binary, args...)
	cmd.Args[0], cmd.Env, cmd.Dir = program, append([]string{"PATH=" + os.Getenv("PATH")}, env...), os.TempDir()
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited || ctx.Err() != nil {
		t.Fatalf("%s %q: %v", program, args, errors.Join(err, ctx.Err()))
	}
	return output{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// ctl runs a warrenctl command that must succeed.
func (b build) ctl(t *testing.T, n *cluster.Node, args ...string) output {
	t.Helper()
	out := b.run(t, "warrenctl", []string{"WARREN_DATA=" + n.Dir}, args...)
	if out.code != 0 {
		t.Fatalf("warrenctl %q: exit code %d\n%s%s", args, out.code, out.stdout, out.stderr)
	}
	return out
}

// newCluster creates a cluster of build b, but does not start it.
func newCluster(t *testing.T, b build, o cluster.Options) *cluster.Warren {
	if o.Size == 1 {
		o.Args = append(slices.Clip(o.Args), "--seeds", "") // with seeds, a new node would first search for peers for 5 s
	}
	o.Binary = b.binary
	w, err := cluster.New(o)
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, n := range w.Nodes {
				t.Logf("log of %s:\n%s", n.Name, n.Log.Tail(15))
			}
		}
		check(t, w.Close())
	})
	return w
}

// request sends an HTTP request as guest and returns the status and the body.
func request(t *testing.T, addr, method, path, body string) (int, []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(within(t, patience), method, "http://"+addr+path, strings.NewReader(body))
	check(t, err)
	req.SetBasicAuth("guest", "guest")
	req.Header.Set("Content-Type", "application/json")
	req.Close = true // no keep-alive, because nodes restart between requests
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, answer
}

// call sends an API request and returns the decoded response, if any. The request must succeed.
func call(t *testing.T, n *cluster.Node, method, path, body string) (response any) {
	t.Helper()
	var code int
	var answer []byte
	eventually(t, func() error {
		code, answer = request(t, n.HTTP, method, "/api"+path, body)
		// A node responds with 503 after 10 s, which a slow machine can reach. GET and PUT are safe to repeat.
		if code == http.StatusServiceUnavailable && (method == "GET" || method == "PUT") {
			return fmt.Errorf("%s %s on %s: %d %s", method, path, n.Name, code, answer)
		}
		return nil
	})
	if code/100 != 2 {
		t.Fatalf("%s %s on %s: %d %s", method, path, n.Name, code, answer)
	}
	if len(bytes.TrimSpace(answer)) > 0 {
		check(t, json.Unmarshal(answer, &response))
	}
	return response
}

// awaitLength waits until a queue holds the given number of messages. vhost must be percent-encoded.
func awaitLength(t *testing.T, n *cluster.Node, vhost, queue string, want float64) {
	t.Helper()
	eventually(t, func() error {
		if got := object(call(t, n, "GET", "/queues/"+vhost+"/"+queue, ""))["messages"]; got != want {
			return fmt.Errorf("queue %s has %v messages, want %v", queue, got, want)
		}
		return nil
	})
}

// client is an AMQP channel in confirm mode, on a connection of its own.
type client struct {
	*amqp.Channel
	conn *amqp.Connection
	t    *testing.T
}

func connect(t *testing.T, n *cluster.Node) client {
	t.Helper()
	return connectAs(t, n, "guest", "")
}

// connectAs logs in with the password "guest".
func connectAs(t *testing.T, n *cluster.Node, user, vhost string) client {
	t.Helper()
	conn, err := amqp.Dial("amqp://" + user + ":guest@" + n.AMQP + "/" + vhost)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	check(t, ch.Confirm(false))
	return client{ch, conn, t}
}

// publish waits for the confirm.
func (c client) publish(exchange, key string, m amqp.Publishing) {
	c.t.Helper()
	confirm, err := c.PublishWithDeferredConfirm(exchange, key, false, false, m)
	check(c.t, err)
	acked, err := confirm.WaitContext(within(c.t, patience))
	if err != nil || !acked {
		c.t.Fatalf("publish to exchange %q with key %q was not confirmed (%v)", exchange, key, err)
	}
}

// get waits for the next message of a queue and leaves it unacknowledged.
func (c client) get(queue string) (d amqp.Delivery) {
	c.t.Helper()
	eventually(c.t, func() error {
		var found bool
		var err error
		d, found, err = c.Get(queue, false)
		check(c.t, err)
		if !found {
			return fmt.Errorf("queue %q is empty", queue)
		}
		return nil
	})
	return d
}

// consumeOne starts a consumer with a prefetch count of 1, and returns its first message unacknowledged.
func (c client) consumeOne(queue string, args amqp.Table) amqp.Delivery {
	c.t.Helper()
	check(c.t, c.Qos(1, 0, false))
	deliveries, err := c.ConsumeWithContext(within(c.t, patience), queue, "", false, false, false, false, args)
	check(c.t, err)
	d, ok := <-deliveries
	if !ok {
		c.t.Fatalf("queue %q delivered no message", queue)
	}
	return d
}

// drain removes and returns all ready messages of a queue.
func (c client) drain(queue string) (all []amqp.Delivery) {
	c.t.Helper()
	for {
		d, found, err := c.Get(queue, true)
		check(c.t, err)
		if !found {
			return all
		}
		all = append(all, d)
	}
}

func text(body string) amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)}
}

func bodies(deliveries []amqp.Delivery) string {
	var all []string
	for _, d := range deliveries {
		all = append(all, string(d.Body))
	}
	return strings.Join(all, " ")
}
