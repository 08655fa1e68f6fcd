package move

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

const (
	// patience is the timeout for every wait. It can be generous, because it expires only in a failing test.
	patience     = 5 * time.Minute
	pollInterval = 100 * time.Millisecond
)

// Broker is a running RabbitMQ or Warren cluster with the user "guest". The cluster is removed when the test ends. Except for Request, the
// methods fail the test on an error and must be called from the test's goroutine.
type Broker struct {
	*cluster.Set
	Warren *cluster.Warren // nil for RabbitMQ

	t testing.TB
}

// RabbitMQ starts one node from bin/rabbitmq, with the management plugin and the given plugins.
// It skips the test if RabbitMQ is not installed there.
func RabbitMQ(t testing.TB, plugins ...string) *Broker {
	t.Helper()
	return RabbitMQWith(t, cluster.RabbitMQOptions{Plugins: plugins})
}

// RabbitMQWith is like the RabbitMQ function, but takes options such as extra lines for rabbitmq.conf.
func RabbitMQWith(t testing.TB, o cluster.RabbitMQOptions) *Broker {
	t.Helper()
	root, err := cluster.Root()
	check(t, err)
	o.Prefix = filepath.Join(root, "bin", "rabbitmq")
	return startRabbitMQ(t, o, "make rabbitmq")
}

// DebianRabbitMQ is like RabbitMQWith, but runs the distribution's package (RabbitMQ 3.10 in Debian 12).
func DebianRabbitMQ(t testing.TB, o cluster.RabbitMQOptions) *Broker {
	t.Helper()
	return startRabbitMQ(t, o, "test/deps rabbitmq")
}

func startRabbitMQ(t testing.TB, o cluster.RabbitMQOptions, installer string) *Broker {
	t.Helper()
	o.Size = max(o.Size, 1)
	o.Plugins = append(slices.Clone(o.Plugins), "rabbitmq_management")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	set, err := cluster.RunRabbitMQWith(ctx, o)
	if errors.Is(err, cluster.ErrNotInstalled) {
		t.Skipf("%v; run %s", err, installer)
	}
	check(t, err)
	return newBroker(t, set, nil)
}

// Warren starts a Warren cluster. o.Size defaults to 3. The nodes run $WARREN_BIN if it is set, and a fresh build otherwise.
func Warren(t testing.TB, o cluster.Options) *Broker {
	t.Helper()
	_, err := cluster.Binary() // build first, so that the build does not count toward the time limit
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	w, err := cluster.Run(ctx, o)
	check(t, err)
	return newBroker(t, &w.Set, w)
}

func newBroker(t testing.TB, set *cluster.Set, w *cluster.Warren) *Broker {
	set.CloseAfter(t)
	return &Broker{Set: set, Warren: w, t: t}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// For returns a copy of b that reports failures to t, for use in a subtest.
func (b *Broker) For(t testing.TB) *Broker { return &Broker{Set: b.Set, Warren: b.Warren, t: t} }

// URI returns the AMQP URI of a virtual host on the first node. The URI includes the guest credentials.
func (b *Broker) URI(vhost string) string { return b.URIs(vhost)[0] }

// URIs returns the AMQP URI of a virtual host on each node.
func (b *Broker) URIs(vhost string) (uris []string) {
	for _, n := range b.Nodes {
		uris = append(uris, "amqp://guest:guest@"+n.AMQP+"/"+url.PathEscape(vhost))
	}
	return uris
}

// URL returns the URL of the first node's HTTP API, including the guest credentials.
func (b *Broker) URL() string { return "http://guest:guest@" + b.Nodes[0].HTTP }

// Crash sends SIGKILL to the nodes with these indexes, or to all nodes if none is given.
func (b *Broker) Crash(nodes ...int) {
	b.t.Helper()
	if len(nodes) == 0 {
		check(b.t, b.Kill())
	}
	for _, i := range nodes {
		check(b.t, b.Nodes[i].Kill())
	}
}

// Restart starts all stopped nodes on their old ports and waits until the cluster is healthy.
func (b *Broker) Restart() {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()
	check(b.t, b.Start(ctx))
	if b.Warren != nil {
		check(b.t, b.Warren.AwaitWhole(ctx))
	}
}

// Request calls the HTTP API of the first node that responds. path is relative to "/api/" and must already be escaped. body
// may be empty. If result is not nil, the response is decoded into it.
func (b *Broker) Request(method, path, body string, result any) (err error) {
	// Disable keep-alives, because a pooled connection would be dead after a node restarts.
	client := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, n := range b.Nodes {
		err = httpcall.JSON(b.t.Context(), client, method, "http://guest:guest@"+n.HTTP+"/api/"+path, body, result)
		if _, noResponse := errors.AsType[*url.Error](err); !noResponse {
			break
		}
	}
	return err
}

// Do is like Request, but fails the test on an error. Example: Do("PUT", "queues/%2F/orders", `{"durable":true}`).
func (b *Broker) Do(method, path, body string) {
	b.t.Helper()
	check(b.t, b.Request(method, path, body, nil))
}

// Get decodes a resource of the HTTP API into result.
func (b *Broker) Get(path string, result any) {
	b.t.Helper()
	check(b.t, b.Request(http.MethodGet, path, "", result))
}

// Channel opens a connection and a channel to the first node that responds. Both are closed when the test ends.
func (b *Broker) Channel(vhost string) *amqp.Channel {
	b.t.Helper()
	conn, ch, err := b.dial(vhost)
	check(b.t, err)
	b.t.Cleanup(func() { disconnect(conn) })
	return ch
}

func (b *Broker) dial(vhost string) (conn *amqp.Connection, ch *amqp.Channel, err error) {
	for _, uri := range b.URIs(vhost) {
		if conn, err = amqp.Dial(uri); err != nil {
			continue
		}
		if ch, err = conn.Channel(); err == nil {
			return conn, ch, nil
		}
		disconnect(conn)
	}
	return nil, nil, err
}

func disconnect(conn *amqp.Connection) {
	_ = conn.CloseDeadline(time.Now().Add(5 * time.Second)) // ignore the error, which is expected if the test has killed the broker
}

// Declare creates a durable queue.
func (b *Broker) Declare(vhost, queue string, arguments amqp.Table) {
	b.t.Helper()
	conn, ch, err := b.dial(vhost)
	check(b.t, err)
	defer disconnect(conn)
	_, err = ch.QueueDeclare(queue, true, false, false, false, arguments)
	check(b.t, err)
}

// Ready returns the number of ready messages in a queue. It asks over AMQP, because the count in RabbitMQ's HTTP API lags.
func (b *Broker) Ready(vhost, queue string) int {
	b.t.Helper()
	conn, ch, err := b.dial(vhost)
	check(b.t, err)
	defer disconnect(conn)
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	check(b.t, err)
	return q.Messages
}

// Command returns a warrenctl command for the first Warren node. The command runs in a temporary directory.
func (b *Broker) Command(args ...string) *exec.Cmd {
	b.t.Helper()
	binary, err := cluster.Binary()
	check(b.t, err)
	cmd := exec.CommandContext(b.t.Context(), binary, args...)
	cmd.Args[0] = "warrenctl" // the binary selects its command set by argv[0]
	cmd.Dir, cmd.Env = b.t.TempDir(), append(os.Environ(), "WARREN_DATA="+b.Nodes[0].Dir)
	return cmd
}

// Ctl runs a warrenctl command that must succeed, and returns its standard output.
func (b *Broker) Ctl(args ...string) string {
	b.t.Helper()
	var stderr bytes.Buffer
	cmd := b.Command(args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		b.t.Fatalf("warrenctl %s: %v\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out)
}

// Eventually polls until condition() returns nil. On timeout, the test fails with the last error.
func Eventually(t testing.TB, condition func() error) {
	t.Helper()
	deadline := time.After(patience)
	for {
		err := condition()
		if err == nil {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("after %v: %v", patience, err)
		case <-time.After(pollInterval):
		}
	}
}
