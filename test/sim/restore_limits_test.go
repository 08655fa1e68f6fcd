//go:build system

package sim

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/restore"
)

func TestRestoreChecksClusterLimitsBeforeItDeletesAnything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed, 1)
		defer c.finish(t)
		c.clusterLimits = topology.Limits{VHosts: 2, Queues: 2, Exchanges: 15} // each virtual host has 7 predeclared exchanges
		c.Start()
		if !c.AwaitReady(time.Minute) {
			t.FailNow()
		}
		node, s := restoreNode{m: c.Machines[0]}, c.Connect("client", c.Machines[0])
		s.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "a", Durable: true})
		objects := []struct{ path, body, key string }{
			{"/api/vhosts/", `{}`, "vhost_max"},
			{"/api/exchanges/%2F/", `{"type":"direct","durable":true}`, "cluster_exchange_limit"},
			{"/api/queues/%2F/", `{"durable":true}`, "cluster_queue_limit"},
		}
		for _, o := range objects {
			node.must(t, "PUT", o.path+"old", o.body)
		}
		file := node.must(t, "GET", "/api/warren/backup", "")
		s.PublishTo("a", "1")
		s.AwaitConfirms(time.Second)

		for _, o := range objects {
			node.must(t, "DELETE", o.path+"old", "")
			node.must(t, "PUT", o.path+"new", o.body)
			r, _, err := node.restore(t, file, restore.Options{Overwrite: true})
			if r != nil || !errors.Is(err, restore.ErrLimit) || !strings.Contains(err.Error(), o.key) {
				t.Errorf("restore: %+v, %v; want a refusal that names %s", r, err, o.key)
			}
			wantBackup(t, takeBackup(node.m, "?vhost=%2F&queue=a", nil), map[string]string{"queue a": "next 2: 1"})
			node.must(t, "DELETE", o.path+"new", "")
		}
		if r, _, err := node.restore(t, file, restore.Options{Overwrite: true}); err != nil || r.Replaced != 1 {
			t.Errorf("a restore that fits exactly: %+v, %v", r, err)
		}
	})
}
