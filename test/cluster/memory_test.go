//go:build system

package cluster

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A transient queue gets a backlog of twice the cgroup memory limit. The node must spill messages to disk and not be OOM-killed.
func TestATransientBacklogLargerThanTheCgroupLimitIsSpilled(t *testing.T) {
	n, events := confined(t)
	ch := openChannel(t, n)
	if _, err := ch.QueueDeclare("flood", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	publishing, _, socket := publisher(t, n)
	sent, deadline := floodOn(t, publishing, socket, "flood"), guarded(t)
	for sent.Load()*floodBodyBytes < 2*confinedBytes {
		select {
		case <-time.After(pollEvery):
		case <-deadline.Done():
			t.Fatalf("the publisher is held up after %d messages; the node's log ends with:\n%s", sent.Load(), n.Log.Tail(5))
		case <-n.proc.done:
			t.Fatalf("the node exited: %v; its log ends with:\n%s", n.proc.err, n.Log.Tail(5))
		}
	}
	socket.Close()
	if purged, err := ch.QueuePurge("flood", false); err != nil || purged*floodBodyBytes < confinedBytes {
		t.Fatalf("purged %d of %d messages: %v", purged, sent.Load(), err)
	}
	raiseAlarm(t, n, "flood")
	nobodyKilled(t, events)
}

// Without a queue limit, the memory alarm blocks the publisher when usage reaches the default watermark.
func TestMemoryAlarmIsRaisedBeforeTheCgroupLimit(t *testing.T) {
	n, events := confined(t, "--transient-bytes", "1GiB")
	ch, conn, socket := publisher(t, n)
	defer socket.Close()
	told := blockedNotices(conn)
	if _, err := ch.QueueDeclare("flood", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	hears := func(want amqp.Blocking) {
		t.Helper()
		select {
		case got := <-told:
			if got == want {
				return
			}
			t.Errorf("the publisher received %+v, want %+v", got, want)
		case <-guarded(t).Done():
			t.Errorf("the publisher did not receive %+v", want)
		}
		nobodyKilled(t, events)
		t.Fatalf("the node's log ends with:\n%s", n.Log.Tail(5))
	}
	floodOn(t, ch, socket, "flood")
	hears(amqp.Blocking{Active: true, Reason: "low on memory"})
	line, err := n.Log.Await(guarded(t), 0, "resource alarm set", "memory", strconv.Itoa(confinedWatermark))
	must(t, err)
	t.Log(line)
	if _, err := openChannel(t, n).QueueDelete("flood", false, false, false); err != nil {
		t.Fatal(err)
	}
	must(t, n.FreeMemory(t.Context()))
	hears(amqp.Blocking{})
	nobodyKilled(t, events)
}

// The watermark is derived from the cgroup limit. On a small node, Go's memory limit is 48 MiB below the watermark.
func TestGoMemoryLimitFollowsTheCgroup(t *testing.T) {
	n, _ := confined(t)
	const want = confinedWatermark - 48<<20
	ctx, again := guarded(t), time.NewTicker(pollEvery)
	defer again.Stop()
	for got := goMemoryLimit(t, n); got != want; got = goMemoryLimit(t, n) { // poll, because the node may become ready before it has measured memory and set the limit
		select {
		case <-again.C:
		case <-ctx.Done():
			t.Fatalf("Go's memory limit is %.0f in a cgroup of %d bytes, want %d", got, confinedBytes, want)
		}
	}
}

func goMemoryLimit(t *testing.T, n *Node) float64 {
	t.Helper()
	answer, err := (&http.Client{Timeout: hangLimit}).Get("http://" + n.Metrics + "/metrics")
	must(t, err)
	defer answer.Body.Close()
	for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), "go_gc_gomemlimit_bytes "); ok {
			limit, err := strconv.ParseFloat(value, 64)
			must(t, err)
			return limit
		}
	}
	t.Fatal("the metrics have no go_gc_gomemlimit_bytes")
	return 0
}

const (
	confinedBytes     = 256 << 20
	confinedWatermark = confinedBytes * 6 / 10 // the default watermark is 60% of the memory limit
)

// confined starts a node in a cgroup limited to confinedBytes. It also returns the file that counts OOM kills.
func confined(t *testing.T, args ...string) (n *Node, events string) {
	t.Helper()
	group, events := controlGroup(t, strconv.Itoa(confinedBytes))
	w := NewForTest(t, Options{Size: 1, Args: args, Env: []string{"GOMEMLIMIT="}})
	n = w.Nodes[0]
	n.argv = append([]string{"/bin/sh", "-c", `echo $$ >` + group + `/cgroup.procs && exec "$0" "$@"`}, n.argv...)
	must(t, w.Start(guarded(t)))
	return n, events
}

func nobodyKilled(t *testing.T, events string) {
	t.Helper()
	if b, err := os.ReadFile(events); err != nil || !strings.Contains(string(b), "oom_kill 0") {
		t.Errorf("%s: %s, %v", events, b, err)
	}
}

// raiseAlarm checks that a memory alarm blocks a publisher, and that clearing the alarm unblocks it. It controls the alarm by setting the
// watermark first below an idle node's memory use and then far above it.
func raiseAlarm(t *testing.T, n *Node, queue string) {
	t.Helper()
	ch, conn, socket := publisher(t, n)
	defer socket.Close()
	told := blockedNotices(conn)
	mark := n.Log.Mark()
	must(t, n.LimitMemory(t.Context(), "0.01"))
	// Wait for a new alarm in the log, unless the earlier publishing has already raised one.
	if alarms := n.Log.Matching(0, "resource alarm "); len(alarms) == 0 || !strings.Contains(alarms[len(alarms)-1], "alarm set") {
		if _, err := n.Log.Await(guarded(t), mark, "resource alarm set"); err != nil {
			t.Fatal(err)
		}
	}
	must(t, ch.PublishWithContext(t.Context(), "", queue, false, false, amqp.Publishing{}))
	hears := func(want amqp.Blocking) {
		t.Helper()
		select {
		case got := <-told:
			if got != want {
				t.Errorf("the publisher received %+v, want %+v", got, want)
			}
		case <-guarded(t).Done():
			t.Fatalf("the publisher did not receive %+v", want)
		}
	}
	hears(amqp.Blocking{Active: true, Reason: "low on memory"})
	must(t, n.LimitMemory(t.Context(), "1.0"))
	hears(amqp.Blocking{})
}

// publisher connects a client and also returns its socket. Close the socket to stop the client, because a blocked write prevents a graceful
// close.
func publisher(t *testing.T, n *Node) (*amqp.Channel, *amqp.Connection, net.Conn) {
	t.Helper()
	socket, err := net.Dial("tcp", n.AMQP)
	must(t, err)
	c, err := amqp.DialConfig("amqp://guest:guest@"+n.AMQP, amqp.Config{Dial: func(string, string) (net.Conn, error) { return socket, nil }})
	must(t, err)
	ch, err := c.Channel()
	must(t, err)
	return ch, c, socket
}

// blockedNotices subscribes to connection.blocked and connection.unblocked. amqp091-go panics if the connection closes while the library is
// blocked on a full Go channel, so the channel's buffer is large enough even for a flapping alarm.
func blockedNotices(c *amqp.Connection) <-chan amqp.Blocking {
	return c.NotifyBlocked(make(chan amqp.Blocking, 4096))
}

const floodBodyBytes = 64 << 10

// floodOn publishes to a queue at full speed until the socket is closed. It returns a counter of the messages sent.
func floodOn(t *testing.T, ch *amqp.Channel, socket net.Conn, queue string) *atomic.Int64 {
	sent := new(atomic.Int64)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for body := make([]byte, floodBodyBytes); ; sent.Add(1) {
			if err := ch.PublishWithContext(context.Background(), "", queue, false, false, amqp.Publishing{Body: body}); err != nil {
				return // either the test has ended, or the node died and the test will notice
			}
		}
	}()
	t.Cleanup(func() {
		socket.Close()
		<-ended
	})
	return sent
}

// controlGroup creates a cgroup (v1 or v2) with a memory limit. It also returns the file that counts OOM kills.
func controlGroup(t *testing.T, limit string) (dir, events string) {
	t.Helper()
	root, most, events := "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.oom_control"
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		root, most, events = "/sys/fs/cgroup", "memory.max", "memory.events"
	}
	dir, err := os.MkdirTemp(root, "warren-")
	if err != nil {
		t.Skipf("cannot create a cgroup: %v", err)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	if err := os.WriteFile(filepath.Join(dir, most), []byte(limit), 0); err != nil {
		t.Skipf("cannot create a cgroup with a memory limit: %v", err)
	}
	return dir, filepath.Join(dir, events)
}
