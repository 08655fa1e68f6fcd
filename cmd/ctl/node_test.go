//go:build system

package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/live"
)

// pollPause leaves CPU time for the nodes while a test polls them.
const pollPause = 20 * time.Millisecond

// realNode is a node in this process, with its own disk and sockets.
type realNode struct{ dir, address string }

// startNodes runs a cluster until the test ends.
func startNodes(t *testing.T, names ...string) []realNode {
	t.Helper()
	return startNodesWith(t, node.Config{}, names...)
}

// startNodesWith is like startNodes with a custom configuration.
func startNodesWith(t *testing.T, cfg node.Config, names ...string) (nodes []realNode) {
	t.Helper()
	for _, n := range live.Start(t, cfg, names...) {
		nodes = append(nodes, realNode{n.Dir, n.AMQP})
	}
	return nodes
}

// do runs a command against the node, and fails the test on error.
func (n realNode) do(t *testing.T, args ...string) string {
	t.Helper()
	r := run(t, n.dir, append([]string{"-q"}, args...)...)
	if r.code != 0 {
		t.Fatalf("%q: %d %s", args, r.code, r.err)
	}
	return r.out
}

// until repeats a command until its output contains want.
func (n realNode) until(t *testing.T, want string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	for out := n.do(t, args...); !strings.Contains(out, want); out = n.do(t, args...) {
		if ctx.Err() != nil {
			t.Fatalf("%q says %q, want %q", args, out, want)
		}
		time.Sleep(pollPause)
	}
}

// onAllNodes is like do, but repeats a command that reports a node as too slow, which can happen on a busy machine.
func (n realNode) onAllNodes(t *testing.T, args ...string) string {
	t.Helper()
	for deadline := time.Now().Add(live.Patience); ; time.Sleep(pollPause) {
		r := run(t, n.dir, append([]string{"-q"}, args...)...)
		if strings.Contains(r.err, "did not respond in time") && time.Now().Before(deadline) {
			continue
		}
		if r.code != 0 || r.err != "" {
			t.Fatalf("%q: %d %s", args, r.code, r.err)
		}
		return r.out
	}
}

func (n realNode) dial(user, password, vhost string) (*amqp.Connection, error) {
	return amqp.DialConfig(fmt.Sprintf("amqp://%s:%s@%s", user, password, n.address), amqp.Config{Vhost: vhost})
}

// untilRefused repeats an attempt to exceed a limit, and returns the refusal. On a busy machine, a node's count can arrive too late.
func untilRefused(t *testing.T, attempt func() (*amqp.Connection, error)) error {
	t.Helper()
	for deadline := time.Now().Add(live.Patience); ; {
		began := time.Now()
		c, err := attempt()
		if err != nil || time.Since(began) < time.Second || began.After(deadline) { // no count times out within a second
			return err
		}
		must(t, c.Close())
	}
}

// refused checks the code and text of an AMQP error.
func refused(t *testing.T, err error, code int, text string) {
	t.Helper()
	var e *amqp.Error
	if !errors.As(err, &e) || e.Code != code || !strings.Contains(e.Reason, text) {
		t.Errorf("%v, want %d %s", err, code, text)
	}
}

func TestCommandsAgainstARealNode(t *testing.T) {
	t.Parallel()
	n := startNodes(t, "n1")[0]
	do := func(args ...string) string {
		t.Helper()
		return n.do(t, args...)
	}

	if info, err := os.Stat(filepath.Join(n.dir, control.Socket)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the control socket: %v, %v; want it for the owner alone", info.Mode(), err)
	}

	// A new user can open a new virtual host only after being granted permissions.
	do("add_vhost", "v")
	do("add_user", "u", "p")
	do("set_user_tags", "u", "monitoring")
	if out := do("list_users"); out != "user\ttags\nguest\t[administrator]\nu\t[monitoring]\n" {
		t.Errorf("list_users: %q", out)
	}
	_, err := n.dial("u", "p", "v")
	refused(t, err, 530, "access to vhost 'v' refused for user 'u'")
	do("set_permissions", "-p", "v", "u", ".*", ".*", ".*")
	c, err := n.dial("u", "p", "v")
	must(t, err)
	defer c.Close()
	closed := c.NotifyClose(make(chan *amqp.Error, 1))
	ch, err := c.Channel()
	must(t, err)
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if out := do("list_queues", "-p", "v", "name", "messages", "state"); out != "name\tmessages\tstate\nq\t0\trunning\n" {
		t.Errorf("list_queues: %q", out)
	}
	if out := do("list_connections", "user", "vhost", "state", "channels"); out != "user\tvhost\tstate\tchannels\nu\tv\trunning\t1\n" {
		t.Errorf("list_connections: %q", out)
	}

	// Listings show an exclusive queue's owner and the queue's exclusive consumer.
	if _, err := ch.QueueDeclare("mine", false, false, true, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("mine", "tag", false, true, false, false, nil); err != nil {
		t.Fatal(err)
	}
	owner, channel := strings.TrimSpace(do("-s", "list_connections", "pid")), strings.TrimSpace(do("-s", "list_channels", "pid"))
	if out := do("-s", "list_queues", "-p", "v", "name", "owner_pid", "exclusive_consumer_pid", "exclusive_consumer_tag"); !strings.Contains(out, "mine\t"+owner+"\t"+channel+"\ttag\n") {
		t.Errorf("list_queues: %q, want %s and %s", out, owner, channel)
	}
	if _, err := ch.QueueDelete("mine", false, false, false); err != nil {
		t.Fatal(err)
	}

	// Set a valid policy and an invalid one.
	do("set_policy", "-p", "v", "short", "^q$", `{"max-length":5}`, "--apply-to", "queues")
	if out := do("list_queues", "-p", "v", "name", "policy"); out != "name\tpolicy\nq\tshort\n" {
		t.Errorf("list_queues with a policy: %q", out)
	}
	if r := run(t, n.dir, "-q", "set_policy", "bad", "(", `{"max-length":5}`); r.code == 0 || !strings.Contains(r.err, "Validation failed") {
		t.Errorf("a policy with a bad pattern: %+v", r)
	}

	// Limits of a vhost and of a user.
	do("set_vhost_limits", "-p", "v", `{"max-connections":1}`)
	_, err = n.dial("u", "p", "v")
	refused(t, err, 530, "access to vhost 'v' refused for user 'u': connection limit (1) is reached")
	do("clear_vhost_limits", "-p", "v")
	do("set_user_limits", "u", `{"max-connections":1}`)
	_, err = n.dial("u", "p", "v")
	refused(t, err, 530, "connection refused for user 'u': user connection limit (1) is reached")
	do("clear_user_limits", "u", "all")

	publishUnderAlarm(t, n, c, ch)

	// Close the connection. Deleting the user then closes the next connection too.
	name := strings.TrimSpace(do("-s", "list_connections", "name"))
	do("close_connection", name, "tidying up")
	if e := <-closed; e == nil || e.Code != 320 || e.Reason != "CONNECTION_FORCED - tidying up" {
		t.Errorf("the client received %v", e)
	}
	if c, err = n.dial("u", "p", "v"); err != nil {
		t.Fatal(err)
	}
	closed = c.NotifyClose(make(chan *amqp.Error, 1))
	do("delete_user", "u")
	if e := <-closed; e == nil || e.Code != 320 || e.Reason != "CONNECTION_FORCED - user 'u' is deleted" {
		t.Errorf("the client received %v", e)
	}
	_, err = n.dial("u", "p", "v")
	refused(t, err, 403, "")
	do("delete_vhost", "v")
	if out := do("list_vhosts"); out != "name\n/\n" {
		t.Errorf("list_vhosts: %q", out)
	}
}

// publishUnderAlarm checks that a publisher is blocked and notified during an alarm, and resumes after the alarm clears.
func publishUnderAlarm(t *testing.T, n realNode, c *amqp.Connection, ch *amqp.Channel) {
	t.Helper()
	blockings := c.NotifyBlocked(make(chan amqp.Blocking, 2))
	must(t, ch.Confirm(false))
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	n.do(t, "set_vm_memory_high_watermark", "absolute", "2")
	n.until(t, "Memory alarm on node n1", "cluster_status") // the alarm is raised asynchronously
	confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: []byte("x")})
	must(t, err)
	if b := <-blockings; !b.Active || b.Reason != "low on memory" {
		t.Errorf("blocked: %+v", b)
	}
	if out := n.do(t, "list_connections", "state"); out != "state\nblocked\n" {
		t.Errorf("list_connections: %q", out)
	}
	select {
	case <-confirm.Done():
		t.Error("confirmed under the alarm")
	default:
	}
	n.do(t, "set_vm_memory_high_watermark", "0.9")
	if b := <-blockings; b.Active {
		t.Errorf("unblocked: %+v", b)
	}
	if ok, err := confirm.WaitContext(ctx); !ok || err != nil {
		t.Errorf("not confirmed after the alarm: %v", err)
	}
}

func TestClusterWideVHostQueueAndExchangeLimits(t *testing.T) {
	t.Parallel()
	nodes := startNodesWith(t, node.Config{ClusterLimits: topology.Limits{VHosts: 2, Queues: 2, Exchanges: 15}}, "n1", "n2")
	nodes[0].do(t, "add_vhost", "v")
	nodes[0].do(t, "set_permissions", "-p", "v", "guest", ".*", ".*", ".*")
	if r := run(t, nodes[1].dir, "-q", "add_vhost", "w"); r.code != exitUsage || !strings.Contains(r.err, "cannot create vhost 'w': vhost limit of 2 is reached") {
		t.Errorf("exceeding the vhost limit: %+v", r)
	}
	nodes[1].do(t, "add_vhost", "v") // succeeds despite the limit, because the vhost already exists
	open := func(n realNode, vhost string) *amqp.Channel {
		t.Helper()
		c, err := n.dial("guest", "guest", vhost)
		must(t, err)
		t.Cleanup(func() { c.Close() })
		ch, err := c.Channel()
		must(t, err)
		return ch
	}
	here, there := open(nodes[0], "/"), open(nodes[1], "v")
	if _, err := here.QueueDeclare("a", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := there.QueueDeclare("b", false, false, true, false, nil); err != nil {
		t.Fatal(err)
	}
	must(t, there.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
	if _, err := there.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil); err != nil {
		t.Errorf("replies are limited: %v", err)
	}
	_, err := here.QueueDeclare("c", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	refused(t, err, 406, "PRECONDITION_FAILED - cannot declare queue 'c': queue limit in cluster (2) is reached")
	err = there.ExchangeDeclare("y", "fanout", true, false, false, false, nil)
	refused(t, err, 406, "PRECONDITION_FAILED - cannot declare exchange 'y' in vhost 'v': exchange limit of 15 is reached")
	there = open(nodes[1], "v")
	_, err = there.QueueDeclare("c", true, false, false, false, nil)
	refused(t, err, 406, "PRECONDITION_FAILED - cannot declare queue 'c': queue limit in cluster (2) is reached")
	here = open(nodes[0], "/")
	if _, err := here.QueueDelete("a", false, false, false); err != nil {
		t.Fatal(err)
	}
	if _, err := here.QueueDeclare("c", true, false, false, false, nil); err != nil {
		t.Errorf("after deleting a queue: %v", err)
	}
}

func TestConsumersOfAllNodes(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, "n1", "n2")
	consume := func(n realNode, tag string) *amqp.Channel {
		t.Helper()
		c, err := n.dial("guest", "guest", "/")
		must(t, err)
		t.Cleanup(func() { c.Close() })
		ch, err := c.Channel()
		must(t, err)
		if _, err := ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-single-active-consumer": true}); err != nil {
			t.Fatal(err)
		}
		must(t, ch.Qos(7, 0, false))
		if _, err := ch.Consume("q", tag, false, false, false, false, amqp.Table{"x-priority": int32(1)}); err != nil {
			t.Fatal(err)
		}
		return ch
	}
	first := consume(nodes[0], "first")
	consume(nodes[1], "second")
	columns := []string{"list_consumers", "queue_name", "consumer_tag", "active", "activity_status"}
	list := func() []string {
		lines := strings.Split(strings.TrimSpace(nodes[1].onAllNodes(t, columns...)), "\n")
		slices.Sort(lines)
		return lines
	}
	want := []string{"q\tfirst\ttrue\tsingle_active", "q\tsecond\tfalse\twaiting", "queue_name\tconsumer_tag\tactive\tactivity_status"}
	if lines := list(); !slices.Equal(lines, want) {
		t.Errorf("list_consumers: %q, want %q", lines, want)
	}
	must(t, first.Close())
	nodes[0].until(t, "q\tsecond\ttrue\tsingle_active", columns...)
	out := nodes[0].onAllNodes(t, "list_consumers")
	if header := "queue_name\tchannel_pid\tconsumer_tag\tack_required\tprefetch_count\tactive\targuments\n"; !strings.HasPrefix(out, header) ||
		!strings.HasSuffix(out, ".0>\tsecond\ttrue\t7\ttrue\t[{\"x-priority\",1}]\n") {
		t.Errorf("list_consumers: %q", out)
	}
}

func TestCommandsAgainstThreeRealNodes(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, "n1", "n2", "n3")
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]

	// Connection limits apply across the cluster. The commands that list and close connections also cover all nodes.
	n1.do(t, "add_vhost", "v")
	n1.do(t, "set_permissions", "-p", "v", "guest", ".*", ".*", ".*")
	n1.do(t, "set_vhost_limits", "-p", "v", `{"max-connections":1}`)
	c1, err := n1.dial("guest", "guest", "v")
	must(t, err)
	closed := c1.NotifyClose(make(chan *amqp.Error, 1))
	err = untilRefused(t, func() (*amqp.Connection, error) { return n2.dial("guest", "guest", "v") })
	refused(t, err, 530, "access to vhost 'v' refused for user 'guest': connection limit (1) is reached")
	if out := n3.onAllNodes(t, "list_connections", "vhost", "node"); out != "vhost\tnode\nv\tn1\n" {
		t.Errorf("list_connections: %q", out)
	}
	if out := n3.onAllNodes(t, "close_all_connections", "-p", "v", "enough"); out != "Closed 1 connections\n" {
		t.Fatalf("close_all_connections: %q", out)
	}
	if e := <-closed; e == nil || e.Reason != "CONNECTION_FORCED - enough" {
		t.Errorf("the client received %v", e)
	}
	n3.do(t, "set_user_limits", "guest", `{"max-channels":1}`)
	open := func(n realNode) (*amqp.Connection, *amqp.Channel, error) {
		t.Helper()
		c, err := n.dial("guest", "guest", "/")
		must(t, err)
		t.Cleanup(func() { c.Close() })
		ch, err := c.Channel()
		return c, ch, err
	}
	c1, ch1, err := open(n1)
	must(t, err)
	err = untilRefused(t, func() (*amqp.Connection, error) {
		c, _, err := open(n2)
		return c, err
	})
	refused(t, err, 530, "number of channels opened for user 'guest' has reached the maximum allowed user limit of 1")
	n2.do(t, "clear_user_limits", "guest", "all")

	// An alarm on n2 blocks publishing to n2's queues, even for clients of other nodes. Queues on n1 are unaffected.
	_, ch2, err := open(n2)
	must(t, err)
	for name, ch := range map[string]*amqp.Channel{"q1": ch1, "q2": ch2} {
		if _, err := ch.QueueDeclare(name, false, false, false, false, nil); err != nil { // a transient queue lives on the declaring node
			t.Fatal(err)
		}
	}
	blockings := c1.NotifyBlocked(make(chan amqp.Blocking, 2))
	must(t, ch1.Confirm(false))
	publish := func(queue string) *amqp.DeferredConfirmation {
		t.Helper()
		confirm, err := ch1.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte("x")})
		must(t, err)
		return confirm
	}
	begin := time.Now()
	n2.do(t, "set_disk_free_limit", "mem_relative", "100000")
	n3.until(t, "Free disk space alarm on node n2", "cluster_status")
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	if ok, err := publish("q1").WaitContext(ctx); !ok || err != nil {
		t.Errorf("cannot publish to a queue on n1: %v", err)
	}
	var waiting *amqp.DeferredConfirmation
	for told := false; !told; { // n1 learns of the alarm with the next heartbeat
		waiting = publish("q2")
		select {
		case b := <-blockings:
			told = true
			if passed := time.Since(begin); !b.Active || b.Reason != "low on disk" || (testtier.Long && passed > 5*time.Second) {
				t.Errorf("blocked after %v: %+v", passed, b)
			}
		case <-waiting.Done():
		case <-ctx.Done():
			t.Fatal("n2's alarm did not reach n1")
		}
	}
	n2.do(t, "set_disk_free_limit", "1")
	if b := <-blockings; b.Active {
		t.Errorf("unblocked: %+v", b)
	}
	if ok, err := waiting.WaitContext(ctx); !ok || err != nil {
		t.Errorf("not confirmed after the alarm: %v", err)
	}
}

func TestARevokedPermissionEndsConsumersOnEveryNode(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, "n1", "n2")
	nodes[0].do(t, "add_user", "u", "secret")
	nodes[0].do(t, "set_permissions", "u", ".*", ".*", ".*")
	var cancelled []chan string
	for _, n := range nodes {
		conn, err := n.dial("u", "secret", "/")
		must(t, err)
		defer conn.Close()
		ch, err := conn.Channel()
		must(t, err)
		if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		cancelled = append(cancelled, ch.NotifyCancel(make(chan string, 1)))
		if _, err := ch.Consume("q", n.address, false, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	nodes[0].do(t, "set_permissions", "u", ".*", ".*", "^(?!q$)")
	for i, c := range cancelled {
		select {
		case <-c:
		case <-time.After(live.Patience):
			t.Errorf("the consumer on node %d is still active", i+1)
		}
	}
}
