//go:build system

package sim

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/restore"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// acrossRestores calls before on a new cluster. It restores a backup of that cluster into a second one, and a backup of the second into a
// third. It then calls after on the third cluster.
func acrossRestores(t *testing.T, before func(*testing.T, *Cluster), after func(t *testing.T, c *Cluster, file []byte)) {
	synctest.Test(t, func(t *testing.T) {
		var file []byte
		load := func(c *Cluster) {
			c.change(c.Machines[0], "PUT", "/api/queues/%2F/shifts-ids", `{"durable":true}`)
			c.change(c.Machines[0], "DELETE", "/api/queues/%2F/shifts-ids", "")
			for range 2 {
				if r, warnings, err := (restoreNode{m: c.Machines[0]}).restore(t, file, restore.Options{}); err != nil || r.Checkpoints.Kept+r.Sessions.Kept > 0 {
					t.Fatalf("restore: %+v, %v\n%s", r, err, warnings)
				}
			}
		}
		inCluster(t, 1, func(c *Cluster) {
			before(t, c)
			file = takeBackup(c.Machines[0], "", nil).Body.Bytes()
		})
		inCluster(t, 3, func(c *Cluster) {
			load(c)
			file = takeBackup(spareWithoutReplicas(c), "", nil).Body.Bytes()
		})
		inCluster(t, 1, func(c *Cluster) {
			load(c)
			after(t, c, file)
		})
	})
}

func TestRestoreResumesInboundAndOutboundQoS2Flows(t *testing.T) {
	acrossRestores(t, func(t *testing.T, c *Cluster) {
		sub, pub := connectMQTT(t, c, 0, mc.Persistent("sub"), "CONNACK"), connectMQTT(t, c, 0, mc.Persistent("pub"), "CONNACK")
		defer sub.Close()
		defer pub.Close()
		sub.exchange(mc.Subscribe("t", 2), "SUBACK #1 0x02")
		retained := mc.Publish(3, "t", "c", 2)
		retained.Retain = true
		pub.exchange(mc.Publish(1, "t", "a", 2), "PUBREC #1")
		pub.exchange(mc.Publish(2, "t", "b", 2), "PUBREC #2")
		pub.exchange(retained, "PUBREC #3")
		sub.exchange(nil, "PUBLISH #1 t=a q2", "PUBLISH #2 t=b q2", "PUBLISH #3 t=c q2")
		sub.exchange(mc.Ack(packet.PUBREC, 1), "PUBREL #1")
		sub.exchange(mc.Ack(packet.PUBCOMP, 1))
		sub.exchange(mc.Ack(packet.PUBREC, 2), "PUBREL #2")
		sub.exchange(mc.Subscribe("+", 2), "SUBACK #1 0x02", "PUBLISH #49153 t=c q2 retain") // replayed messages have their own range of packet IDs
		time.Sleep(time.Second)
	}, func(t *testing.T, c *Cluster, _ []byte) {
		sub, pub := connectMQTT(t, c, 0, mc.Persistent("sub"), "CONNACK present"), connectMQTT(t, c, 0, mc.Persistent("pub"), "CONNACK present")
		defer sub.Close()
		defer pub.Close()
		sub.exchange(nil, "PUBREL #2", "PUBLISH #3 t=c q2 dup", "PUBLISH #49153 t=c q2 dup retain")
		resent := mc.Publish(1, "t", "a", 2)
		resent.Dup = true
		pub.exchange(mc.Publish(2, "t", "new", 2), "PUBREC #2") // reuses packet ID 2, which was still in flight at the time of the backup
		pub.exchange(resent, "PUBREC #1")
		pub.exchange(mc.Ack(packet.PUBREL, 3), "PUBCOMP #3")
		pub.exchange(mc.Publish(3, "t", "last", 2), "PUBREC #3")
		sub.exchange(nil, "PUBLISH #4 t=new q2", "PUBLISH #5 t=last q2")
	})
}

func TestRestoreAssignsNewPacketIDsIfTheMQTTSessionWasAlreadyUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inCluster(t, 1, func(c *Cluster) {
			sub, pub := connectMQTT(t, c, 0, mc.Persistent("sub"), "CONNACK"), connectMQTT(t, c, 0, mc.Clean(""), "CONNACK")
			defer sub.Close()
			defer pub.Close()
			sub.exchange(mc.Subscribe("t", 1), "SUBACK #1 0x01")
			pub.exchange(mc.Publish(1, "t", "a", 1), "PUBACK #1")
			sub.exchange(nil, "PUBLISH #1 t=a q1")
			file := takeBackup(c.Machines[0], "", nil).Body.Bytes()
			sub.exchange(mc.Ack(packet.PUBACK, 1))
			time.Sleep(time.Second)
			if _, warnings, err := (restoreNode{m: c.Machines[0]}).restore(t, file, restore.Options{}); err != nil || !strings.Contains(warnings, "new MQTT packet IDs") {
				t.Fatalf("restore: %v, %s", err, warnings)
			}
			sub.exchange(nil, "PUBLISH #2 t=a q1")
		})
	})
}

func TestARestoreKeepsDeduplicationWindows(t *testing.T) {
	acrossRestores(t, func(t *testing.T, c *Cluster) {
		p := c.Connect("publisher", c.Machines[0])
		p.Must(&wire.ConfirmSelect{}, &wire.ExchangeDeclare{Exchange: "x", Type: "x-message-deduplication", Durable: true},
			&wire.QueueDeclare{Queue: "own", Durable: true, Arguments: wire.Table{"x-message-deduplication": true, "x-cache-size": int32(12_000)}},
			&wire.QueueDeclare{Queue: "behind", Durable: true}, &wire.QueueBind{Exchange: "x", Queue: "behind"})
		p.publishIDs("", "own", nil, numbers(1, 12_001)...)
		p.publishIDs("x", "", nil, "a")
		p.AwaitConfirms(time.Minute)
		p.Must(&wire.QueuePurge{Queue: "own"})
	}, func(t *testing.T, c *Cluster, file []byte) {
		m := c.Machines[0]
		p := c.Connect("publisher", m)
		p.Must(&wire.ConfirmSelect{}, &wire.QueueDelete{Queue: "own"})
		_, _, err := restoreNode{m, func(bytes int) error {
			if bytes > 270_000 {
				return io.ErrUnexpectedEOF
			}
			return nil
		}}.restore(t, file, restore.Options{})
		var status struct {
			Incomplete bool `json:"restore_incomplete"`
		}
		p.api(m, "GET", "/api/queues/%2F/own", "", &status)
		if err == nil || !status.Incomplete || p.windowStats(m, "own").IDs == 0 {
			t.Fatalf("a restore that is interrupted within a window: %v, %+v", err, status)
		}
		p.publishIDs("", "own", nil, "live") // this ID will push ID "2" out of the deduplication window
		p.AwaitConfirms(time.Second)
		if _, _, err := (restoreNode{m: m}).restore(t, file, restore.Options{}); err != nil {
			t.Fatal(err)
		}
		p.publishIDs("", "own", nil, "3", "6000", "12001", "live", "2")
		p.expectStored(m, "own", "live 2")
		p.publishIDs("x", "", nil, "a", "b")
		p.expectStored(m, "behind", "a b")
	})
}

func TestRestoredShovelKeepsItsStreamOffsetAndForwardedMessageCount(t *testing.T) {
	acrossRestores(t, func(t *testing.T, cluster *Cluster) {
		c := shovelScript{cluster, t}
		c.appendToStream(1, 3)
		time.Sleep(10 * time.Second) // a shovel that restarts before it knows its offset also reads the few seconds before its first start
		c.define(`"src-delete-after":9`)
		c.define(`"src-delete-after":6`) // define the shovel twice, so that its revision number differs from the one that it gets in the restore
		c.awaitState("running", "")
		time.Sleep(time.Second)
		c.appendToStream(4, 6)
		time.Sleep(2 * time.Second)
		c.change(c.up(), "PUT", "/api/shovels/vhost/%2F/s/pause", "")
		c.awaitState("paused", "")
		time.Sleep(time.Second)
		c.appendToStream(7, 8)
	}, func(t *testing.T, cluster *Cluster, file []byte) {
		c := shovelScript{cluster, t}
		c.whilePaused(func() {})
		c.wantQueue("dst", numbers(4, 8))
		if r, _, err := (restoreNode{m: c.up()}).restore(t, file, restore.Options{Overwrite: true}); err != nil || r.Checkpoints.Restored != 1 {
			t.Fatalf("restore over a running shovel: %+v, %v", r, err)
		}
		c.whilePaused(func() {})
		c.appendToStream(9, 12)
		c.awaitState("", "")
		c.wantQueue("dst", numbers(4, 9))
	})
}

func TestARestoreKeepsTheCheckpointOfAFederationLink(t *testing.T) {
	acrossRestores(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		c.change(m, "PUT", "/api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"amqp://","exchange":"amq.direct"}}`)
		c.change(m, "PUT", "/api/policies/%2F/p", `{"pattern":"^amq.fanout$","apply-to":"exchanges","definition":{"federation-upstream":"up"}}`)
		time.Sleep(5 * time.Second)
	}, func(t *testing.T, c *Cluster, _ []byte) {
		s, err := backup.Verify(takeBackup(c.Machines[0], "", nil).Body)
		if err != nil || len(s.Checkpoints) != 1 {
			t.Fatalf("the restored cluster's backup: %+v, %v", s, err)
		}
	})
}

func TestOverdueScheduledMessagesAreRestoredInOrderOfDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inCluster(t, 1, func(c *Cluster) {
			m, want := c.Machines[0], numbers(1, 5000)
			p, due := c.Connect("publisher", m), time.Now().Add(10*time.Second).UnixMilli()
			p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "later", Durable: true}, &wire.QueueDeclare{Queue: "out", Durable: true},
				&wire.ExchangeDeclare{Exchange: "delayed", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
				&wire.QueueBind{Exchange: "delayed", Queue: "out"})
			for i, id := range slices.Backward(want) {
				p.publishIDs("", "later", wire.Table{"x-deliver-at": due + int64(i)}, id)
				p.publishIDs("delayed", "", wire.Table{"x-delay": int32(10_000 + 20*i)}, id)
			}
			p.AwaitConfirms(5 * time.Second)
			file := takeBackup(m, "", nil).Body.Bytes()
			p.Must(&wire.QueueDelete{Queue: "later"}, &wire.ExchangeDelete{Exchange: "delayed"})
			time.Sleep(2 * time.Minute)
			if _, _, err := (restoreNode{m: m}).restore(t, file, restore.Options{}); err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"later", "out"} {
				k := c.Connect(name, m)
				k.Must(&wire.BasicConsume{Queue: name, ConsumerTag: "c", NoAck: true})
				if got := k.Deliveries(len(want), time.Minute); got != strings.Join(want, " ") {
					t.Errorf("%s delivered %.200s", name, got)
				}
			}
		})
	})
}
