package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type closer struct{ io.Writer }

func (closer) Close() error { return nil }

// Without the lock, the nodes of a second cluster in the same directory would fail to start and be restarted forever.
func TestDevLocksItsDataDirectory(t *testing.T) {
	data := t.TempDir()
	first, err := lockDataDir(data, "127.0.0.1:15772")
	must(t, err)
	var out strings.Builder
	second := dev{nodes: 1, data: data, out: &out}
	want := fmt.Sprintf("process %d is already running a cluster in %s (management UI: http://127.0.0.1:15772); stop it with Ctrl-C, or use a different --data and --offset", os.Getpid(), data)
	if err := second.run(t.Context()); err == nil || err.Error() != want || out.Len() > 0 {
		t.Errorf("the second cluster printed %q and %v, want the error %q", out.String(), err, want)
	}
	must(t, first.Close())
	third, err := lockDataDir(data, "127.0.0.1:15672")
	if err != nil {
		t.Fatalf("after the first cluster stopped: %v", err)
	}
	third.Close()
}

// The exit reason must come from the output of the current process, not from older lines in the log file.
func TestDevReportsWhyANodeExited(t *testing.T) {
	d := dev{out: io.Discard}
	for wrote, want := range map[string]string{
		"":                                    "n exited: killed (log: n.log)",
		"msg=started\n":                       "n exited: killed (log: n.log)",
		"msg=started\nwarren: no room\n":      "n exited: no room (log: n.log)",
		"warren: no room\nand another line\n": "n exited: killed (log: n.log)",
	} {
		n := &devNode{name: "n", log: "n.log", err: errors.New("killed"), output: &logTee{d: &d, file: closer{io.Discard}}}
		if _, err := io.WriteString(n.output, wrote); err != nil {
			t.Fatal(err)
		}
		if got := d.failure(n).Error(); got != want {
			t.Errorf("after %q: %s, want %s", wrote, got, want)
		}
	}
	if got := d.failure(&devNode{name: "n", log: "n.log", output: &logTee{}}).Error(); got != "n exited (log: n.log)" {
		t.Errorf("after a clean exit: %s", got)
	}
}

func TestDevLeavesARemovedNodeDown(t *testing.T) {
	for _, wrote := range []string{
		"level=WARN msg=\"this node was removed from the cluster and is stopping\"\nlevel=INFO msg=stopped\n",
		"warren: meta group: cannot rejoin as n@1: the node was removed from the cluster; empty the data directory\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			d := dev{out: &out, ended: make(chan *devNode, 1)}
			n := &devNode{name: "n", output: &logTee{d: &d, file: closer{io.Discard}}}
			_, err := io.WriteString(n.output, wrote)
			must(t, err)
			d.ended <- n
			ctx, cancel := context.WithTimeout(t.Context(), restartPause-time.Millisecond)
			defer cancel()
			must(t, d.follow(ctx))
			if !strings.HasPrefix(out.String(), "n was removed from the cluster and stays down") || strings.Contains(out.String(), "restarting") {
				t.Errorf("after %q: %s", wrote, &out)
			}
		})
	}
}

func TestDevCommandSkipsBusyOrInvalidProtocolPorts(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer busy.Close()
	var out strings.Builder
	d := dev{out: &out, offset: busy.Addr().(*net.TCPAddr).Port - 1884} // with this offset, node2's MQTT port is the busy port, and its STOMP port is out of range
	flags := strings.Join(d.protocolFlags(&devNode{index: 1, name: "node2"}), " ")
	if want := "--enabled-plugins rabbitmq_stomp,rabbitmq_mqtt,rabbitmq_web_amqp --stomp-listen none --mqtt-listen none --stream-listen "; !strings.HasPrefix(flags, want) {
		t.Errorf("flags %s, want %s", flags, want)
	}
	if !regexp.MustCompile(`^warning: node2 has no STOMP port.*out of range.*\nwarning: node2 has no MQTT port.*not available`).MatchString(out.String()) {
		t.Errorf("output:\n%s", &out)
	}
}
