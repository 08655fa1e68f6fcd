//go:build system

package sim

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/standby"
	mc "github.com/warrenmq/warren/test/mqttclient"
	sc "github.com/warrenmq/warren/test/streamclient"
)

func (p pairTest) retain(c region, payload string, topics ...string) {
	device := connectMQTT(p.T, c.Cluster, 0, mc.Persistent("device-"+payload), "CONNACK")
	defer device.Close()
	for _, topic := range topics {
		device.exchange(retainedPublish(topic, payload), "PUBACK #1 0x10")
	}
}

func (p pairTest) expectRetained(c region, want string) {
	p.Helper()
	var topics []string
	r, err := backup.NewReader(bytes.NewReader(restoreNode{m: c.Machines[0]}.must(p.T, http.MethodGet, "/api/warren/backup", "")))
	for err == nil {
		var record backup.Record
		record, err = r.Next()
		if m, is := record.(*backup.Retained); is {
			topics = append(topics, m.Topic)
		}
	}
	if slices.Sort(topics); err != io.EOF || strings.Join(topics, " ") != want {
		p.Errorf("%s has retained messages for %q, want %q; %v", c.site.Name, topics, want, err)
	}
}

func (p pairTest) failBack(heal func()) {
	p.Helper()
	heal()
	p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
	p.requestFailback(p.east, standby.FailbackRequest{})
}

// forceBoot recovers a cluster whose other nodes are down with only its first node.
func (p pairTest) forceBoot(c region) {
	time.Sleep(30 * time.Second)
	survivor := c.Machines[0]
	process := survivor.running()
	process.exitExpected.Store(true)
	p.check(survivor.Node().StandAlone(p.Context()))
	<-process.ended
	time.Sleep(time.Second)
	survivor.Start()
	c.site.Nodes = c.site.Nodes[:1]
	time.Sleep(30 * time.Second)
}

func TestFailbackRevivesNoClearedRetainedMessage(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.follow()
		p.retain(p.east, "copied", "cleared", "kept")
		p.catchUp()
		heal := p.cutLink()
		p.retain(p.east, "late", "uncopied")
		p.promote()
		p.retain(p.west, "", "cleared")
		p.failBack(heal)
		p.expectRetained(p.west, "kept uncopied")
	})
}

// The message's time is before the recovery point, and no round has seen a retained message.
func TestFailbackBringsARestoredRetainedMessage(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.follow()
		heal := p.cutLink()
		var file bytes.Buffer
		w, err := backup.NewWriter(&file, backup.Header{Definitions: []byte("{}")})
		p.check(err)
		old := mqttstate.Retained{Message: mqttstate.Message{Topic: "old", Payload: []byte("x")}, Stored: time.Now().Add(-time.Hour)}
		p.check(w.Write(&backup.Retained{VHost: "/", Retained: old}))
		p.check(w.Close())
		restoreNode{m: p.east.Machines[0]}.must(p.T, http.MethodPost, "/api/warren/restore/messages", file.String())
		p.expectRetained(p.east, "old")
		p.promote()
		p.failBack(heal)
		p.expectRetained(p.west, "old")
	})
}

// The old primary has gone back in time, so the log index of the copied retained messages proves nothing.
func TestFailbackNamesTheRetainedMessagesThatMayHaveBeenCleared(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		east := p.east.Machines[0]
		p.follow()
		p.retain(p.east, "copied", "old-cleared", "old-kept")
		time.Sleep(2 * time.Minute)
		p.retain(p.east, "recent", "recent-cleared", "recent-kept")
		early := east.copyDisk()
		p.retain(p.east, "last", "last")
		p.catchUp()
		heal := p.cutLink()
		east.Kill()
		east.replaceDisk(early)
		p.check(p.awaitWhole())
		p.promote()
		p.retain(p.west, "", "old-cleared", "recent-cleared")
		heal()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		if file := (restoreNode{m: east}).must(p.T, http.MethodGet, "/api/warren/backup?unreplicated=true", ""); !bytes.Contains(file, []byte("old-cleared")) {
			p.Error("the backup lacks a retained message that the new primary may never have received")
		}
		p.expectRefusal(p.east, "a retained message", http.MethodPost, failbackPath, standby.FailbackRequest{}, "old-cleared")
		done := p.requestFailback(p.east, standby.FailbackRequest{AcceptLoss: true})
		if warnings := fmt.Sprint(done.Warnings); len(done.Losses) != 1 || !strings.Contains(warnings, "recent-cleared") || strings.Contains(warnings, "-kept") {
			p.Errorf("the result has the losses %q and the warnings %q", done.Losses, done.Warnings)
		}
		p.expectRetained(p.west, "last old-kept recent-cleared recent-kept")
	})
}

func TestFailbackBringsThePublishingIDs(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		publish := func(c region, reference string, ids ...uint64) {
			s := openStreamSession(p.T, c.Cluster, c.Machines[0])
			defer s.Close()
			s.do(sc.DeclarePublisher, uint8(0), reference, "events")
			for _, id := range ids {
				s.publish(id)
			}
		}
		p.east.client().fillQueue("events", wire.Table{"x-queue-type": "stream"})
		publish(p.east, "idle", 1)
		publish(p.east, "moved", 1)
		p.follow()
		p.switchToWest()
		publish(p.west, "returned", 1)
		p.expectStatus(p.east, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{}, http.StatusOK)
		p.check(p.west.site.AwaitRole(p.Context(), "standby"))
		p.catchUp()
		heal := p.cutLink()
		for _, reference := range []string{"idle", "moved", "new", "returned"} {
			publish(p.east, reference, 2, 3)
		}
		p.promote()
		publish(p.west, "moved") // it may number its next message 2
		p.failBack(heal)
		s := openStreamSession(p.T, p.west.Cluster, p.west.Machines[0])
		defer s.Close()
		for reference, want := range map[string]uint64{"idle": 3, "moved": 1, "new": 3, "returned": 3} {
			if got := s.do(sc.QueryPublisherSequence, reference, "events").Uint64(); got != want {
				p.Errorf("%s has the publishing ID %d, want %d", reference, got, want)
			}
		}
	}, func(r *regions) {
		for _, c := range []region{r.east, r.west} {
			configure := c.configure
			c.configure = func(cfg *node.Config) {
				configure(cfg)
				host, _, _ := strings.Cut(cfg.Listen, ":")
				cfg.Protocols.Stream.Listen = host + backupStreamPort
			}
		}
	})
}

func TestFailbackBringsTheDeduplicationIDs(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		publish := func(c region, queue string, ids ...string) *Script {
			s := c.client()
			s.Must(&wire.QueueDeclare{Queue: queue, Durable: true, Arguments: wire.Table{"x-message-deduplication": true, "x-cache-size": int32(4)}})
			for _, id := range ids {
				s.publishIDs("", queue, wire.Table{"x-deduplication-header": id}, id)
				s.AwaitConfirms(10 * time.Second)
			}
			return s
		}
		publish(p.east, "full", "1", "2", "3", "4")
		publish(p.east, "consumed")
		p.follow()
		heal := p.cutLink()
		publish(p.east, "full", "5", "6")
		publish(p.east, "new", "1")
		publish(p.east, "consumed", "1").Must(&wire.QueuePurge{Queue: "consumed"})
		p.promote()
		publish(p.west, "full", "7")
		p.failBack(heal)
		publish(p.west, "full", "5", "6", "7", "8")
		publish(p.west, "new", "1", "2")
		publish(p.west, "consumed", "1", "2")
		p.expectQueue(p.west, "full", "1 2 3 4 7 5 6 8")
		p.expectQueue(p.west, "new", "1 2")
		p.expectQueue(p.west, "consumed", "2")
	})
}

// The new primary has the only replica of a queue on a node that it loses. A copied message has moved there from another queue.
func TestFailbackBringsWhatTheNewPrimaryHasLost(t *testing.T) {
	for _, remedy := range []string{"recovery", "forced boot"} {
		t.Run(remedy, func(t *testing.T) {
			t.Parallel()
			withRegions(t, 3, func(p pairTest) {
				s := p.east.client()
				s.fillQueue("orders", nil, "1", "2")
				s.fillQueue("single", wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}, "3")
				s.fillQueue("feeder", wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "single"}, "4")
				p.follow()
				heal := p.cutLink()
				s.fillQueue("orders", nil, "5")
				p.promote()
				west := p.west.client()
				west.Must(&wire.BasicGet{Queue: "feeder"})
				p.check(west.Send(&wire.BasicReject{DeliveryTag: 1}))
				time.Sleep(5 * time.Second)
				p.expectQueue(p.west, "single", "3 4")
				west.Abort()

				group := groupOf(p.west.Machines[0], "single")
				lost := slices.IndexFunc(p.west.Machines, func(m *Machine) bool { return m.Node().Status().ID == group.Leader })
				holder, survivor := p.west.Machines[lost], (lost+1)%3
				p.west.Machines[0], p.west.Machines[survivor] = p.west.Machines[survivor], p.west.Machines[0]
				p.west.site.Nodes[0], p.west.site.Nodes[survivor] = p.west.site.Nodes[survivor], p.west.site.Nodes[0]
				for _, m := range p.west.Machines[1:] {
					if m == holder || remedy == "forced boot" {
						m.Crash()
					}
				}
				if remedy == "forced boot" {
					p.forceBoot(p.west)
				} else {
					time.Sleep(30 * time.Second)
					p.expectStatus(p.west, http.MethodPost, fmt.Sprint("/api/warren/recovery/", group.ID), nil, http.StatusOK)
				}
				p.failBack(heal)
				p.expectQueue(p.west, "orders", "1 2 5")
				p.expectQueue(p.west, "single", "3")
				p.expectQueue(p.west, "feeder", "4")
			})
		})
	}
}

func TestFailbackBringsTheRetainedMessagesThatTheNewPrimaryHasLost(t *testing.T) {
	t.Parallel()
	withRegions(t, 3, func(p pairTest) {
		p.follow()
		p.retain(p.east, "first", "a")
		p.catchUp()
		p.retain(p.east, "second", "b")
		time.Sleep(2 * time.Minute)
		heal := p.cutLink()
		p.promote()
		p.retain(p.west, "", "b") // the cluster cannot tell this from a loss
		p.west.Machines[1].Crash()
		p.west.Machines[2].Crash()
		p.forceBoot(p.west)
		p.failBack(heal)
		p.expectRetained(p.west, "a b")
	})
}

func TestFailbackBringsWhatARevertedStandbyHasLost(t *testing.T) {
	for _, reverted := range []string{"disk", "meta group", "queue groups"} {
		t.Run(reverted, func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				s, west := p.east.client(), p.west.Machines[0]
				s.fillQueue("orders", nil, "1")
				p.retain(p.east, "first", "a")
				p.follow()
				early := p.west.copyAllDisks()
				s.fillQueue("orders", nil, "2")
				s.fillQueue("late", nil, "3")
				p.retain(p.east, "second", "b")
				time.Sleep(2 * time.Minute)
				heal := p.cutLink()
				switch reverted {
				case "meta group":
					p.west.revertMeta(p.T, early)
				case "queue groups":
					west.Stop()
					early[west].stores["meta"] = west.copyDisk().stores["meta"]
					west.replaceDisk(early[west])
					west.Start()
				default:
					west.Kill()
					west.replaceDisk(early[west])
				}
				p.check(p.awaitWhole())
				p.promote()
				p.failBack(heal)
				p.expectQueue(p.west, "orders", "1 2")
				p.expectQueue(p.west, "late", "3")
				p.expectRetained(p.west, "a b")
			})
		})
	}
}
