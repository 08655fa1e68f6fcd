//go:build system

package sim

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/restore"
)

// onOneNode starts a single-node cluster and calls f with a client in confirm mode.
func onOneNode(t *testing.T, f func(t *testing.T, c *Cluster, node restoreNode, s *Script)) {
	synctest.Test(t, func(t *testing.T) {
		inCluster(t, 1, func(c *Cluster) {
			s := c.Publisher("client", c.Machines[0])
			f(t, c, restoreNode{m: c.Machines[0]}, s)
		})
	})
}

func TestRestoreRecreatesAServerNamedQueue(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		s.Must(&wire.QueueDeclare{Durable: true}, &wire.QueueBind{Exchange: "amq.fanout"})
		s.publishIDs("amq.fanout", "", nil, "1")
		s.AwaitConfirms(time.Second)
		file := node.must(t, "GET", "/api/warren/backup", "")
		if r, warnings, err := node.restore(t, file, restore.Options{Overwrite: true}); err != nil || r.Messages != 1 || warnings != "" {
			t.Fatalf("restore: %+v, %q, %v", r, warnings, err)
		}
		if got, want := restorable(t, node.must(t, "GET", "/api/warren/backup", "")), restorable(t, file); got != want {
			t.Errorf("the cluster has:\n%s\nwant:\n%s", got, want)
		}
	})
}

func TestRejectedRestoreDeletesNothing(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		refuses := func(file []byte, opts restore.Options, want string) {
			t.Helper()
			if r, _, err := node.restore(t, file, opts); r != nil || err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("restore: %+v, %v; want a refusal with %q", r, err, want)
			}
		}
		s.Must(&wire.QueueDeclare{Queue: "a", Durable: true}, &wire.QueueDeclare{Queue: "b", Durable: true})
		s.PublishTo("a", "1")
		s.AwaitConfirms(time.Second)
		file := node.must(t, "GET", "/api/warren/backup", "")

		s.Must(&wire.QueueDelete{Queue: "b"}, &wire.QueueDeclare{Queue: "b", Exclusive: true})
		refuses(file, restore.Options{VHost: "/", Queue: "b"}, "is not replicated")

		s.Must(&wire.QueueDelete{Queue: "b"})
		node.must(t, "PUT", "/api/vhost-limits/%2F/max-queues", `{"value":1}`)
		refuses(file, restore.Options{Overwrite: true}, "max-queues")
		wantBackup(t, takeBackup(node.m, "", nil), map[string]string{"queue a": "next 2: 1"})
	})
}

// The backup has no x-queue-type argument for the queue, which was declared before its vhost had a default queue type. The first restore
// adds that argument. A second restore must not report the added argument as a conflict.
func TestRestoreIsRepeatableEvenIfTheDefaultQueueTypeHasChanged(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		s.Must(&wire.QueueDeclare{Queue: "q", Durable: true})
		node.must(t, "PUT", "/api/vhosts/%2F", `{"default_queue_type":"quorum"}`)
		file := node.must(t, "GET", "/api/warren/backup", "")
		s.Must(&wire.QueueDelete{Queue: "q"})
		for run := range 2 {
			if r, _, err := node.restore(t, file, restore.Options{}); err != nil || r.Skipped != run {
				t.Fatalf("run %d: %+v, %v", run, r, err)
			}
		}
	})
}

func TestRestoreHandlesMessagesAndQueuesThatExpireWhileItRuns(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		s.Must(&wire.QueueDeclare{Queue: "brief", Durable: true, Arguments: wire.Table{"x-expires": int32(500)}})
		for i := range 8 { // use enough queues that the backup has some of them before their dead-letter target, the stream "log"
			s.Must(&wire.QueueDeclare{Queue: fmt.Sprint("a", i), Durable: true, Arguments: wire.Table{
				"x-message-ttl": int32(1000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "log"}})
			s.PublishTo(fmt.Sprint("a", i), "expired")
		}
		s.Must(&wire.QueueDeclare{Queue: "log", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		for range 4 {
			s.PublishTo("log", "old"+strings.Repeat(".", 128<<10))
		}
		s.AwaitConfirms(time.Second)
		file := node.must(t, "GET", "/api/warren/backup", "")
		time.Sleep(2 * time.Second)

		node.uploaded = func(int) error { time.Sleep(time.Second); return nil }
		r, warnings, err := node.restore(t, file, restore.Options{Overwrite: true})
		if err != nil || !strings.Contains(warnings, `queue "brief" in virtual host "/" was deleted`) {
			t.Errorf("restore: %+v, %q, %v", r, warnings, err)
		}
		time.Sleep(10 * time.Second)
		wantBackup(t, takeBackup(node.m, "?vhost=%2F&queue=log", nil), map[string]string{"stream log": "next 13: old old old old" + strings.Repeat(" expired", 8)})
	})
}
