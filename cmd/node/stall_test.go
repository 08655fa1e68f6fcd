package node_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestSingleNodeReportsDiskStallAndKeepsRunning(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	disk := memfs.New(1)
	n := live.Start(t, node.Config{Metrics: "127.0.0.1:0", World: node.World{FS: disk, Segments: 1 << 20}}, "n1")[0]
	address := listeners(t, n)["http/prometheus"]
	await := func(path string, status int, text string) {
		t.Helper()
		for deadline := time.Now().Add(live.Patience); ; time.Sleep(100 * time.Millisecond) {
			r, err := http.Get("http://" + address + path)
			check(err)
			body, err := io.ReadAll(r.Body)
			check(err)
			check(r.Body.Close())
			if r.StatusCode == status && strings.Contains(string(body), text) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: got %d, want %d with %q:\n%s", path, r.StatusCode, status, text, body)
			}
		}
	}
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	check(err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(err)
	check(ch.Confirm(false))
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	check(err)

	disk.Hang()
	defer disk.Release()
	confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{})
	check(err)
	await("/healthz/ready", http.StatusServiceUnavailable, "disk is stalled")
	await("/healthz/live", http.StatusOK, "")
	await("/metrics", http.StatusOK, "\nwarren_disk_stalled 1\n")

	disk.Release()
	if !confirm.Wait() {
		t.Error("the publish was nacked")
	}
	await("/healthz/ready", http.StatusOK, "")
	await("/metrics", http.StatusOK, "\nwarren_disk_stalled 0\n")
}
