//go:build system

package sim

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/stompclient"
	sc "github.com/warrenmq/warren/test/streamclient"
)

const (
	// tieredMessages is the length of the stream "s", whose bodies are the numbers from 1. A segment holds about 6 of them.
	tieredMessages  = 60
	tieredLocal     = 1000 // bytes
	unavailablePath = "/api/warren/streams/%2F/s/unavailable"
)

var tieredSegments = group.SegmentLimits{Bytes: 300}

// tieredCluster is a scripted test of the stream "s".
type tieredCluster struct {
	*Cluster
	t *testing.T
}

// withObjectStore configures a cluster for these tests. The store may be nil.
func withObjectStore(store *objectStore, changes ...func(*node.Config)) func(*Cluster) {
	return func(c *Cluster) {
		c.objects, c.protocols, c.groupsPerNode, c.pollPeriod = store, []string{workload.STOMP, workload.Streams}, 1, 250*time.Millisecond
		c.configure = func(cfg *node.Config) {
			cfg.GroupsPerNode, cfg.World.SegmentLimits = c.groupsPerNode, tieredSegments
			for _, change := range changes {
				change(cfg)
			}
		}
	}
}

// withTieredStream calls f when most of the stream has left the disks. n1 leads the stream.
func withTieredStream(t *testing.T, f func(c tieredCluster), changes ...func(*node.Config)) {
	t.Parallel()
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := tieredCluster{cluster, t}
		c.createTieredStream()
		f(c)
	}, withObjectStore(newObjectStore(*seed), changes...))
}

func (c tieredCluster) createTieredStream() {
	c.t.Helper()
	c.setLimit("local-max-length-bytes", tieredLocal)
	c.publish(1, tieredMessages)
	c.mustOffload()
}

func (c tieredCluster) setLimit(key string, bytes int) {
	c.change(c.Machines[0], http.MethodPut, "/api/policies/%2F/tiering",
		fmt.Sprintf(`{"pattern":"^s$","apply-to":"streams","definition":{%q:%d,"stream-max-segment-size-bytes":%d}}`, key, bytes, tieredSegments.Bytes))
}

func (c tieredCluster) publish(first, last int) {
	c.t.Helper()
	p := c.Publisher("p", c.Machines[0])
	defer p.Abort()
	p.Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
	for n := first; n <= last; n++ {
		publishNumbered(p, "s", n, n)
		time.Sleep(100 * time.Millisecond)
	}
}

// mustOffload waits until the due segments have left the disks, and returns all offloaded segments.
func (c tieredCluster) mustOffload() []storedSegment {
	c.t.Helper()
	time.Sleep(5 * time.Second) // the last segments are committed
	if !c.awaitOffloaded() {
		c.t.FailNow()
	}
	segments := slices.DeleteFunc(c.Machines[0].segments(), func(s storedSegment) bool { return !s.Offloaded })
	if len(segments) < 4 {
		c.t.Fatalf("only %d segments are offloaded", len(segments))
	}
	return segments
}

func joined(first, last int) string { return strings.Join(numbers(first, last), " ") }

func (c tieredCluster) expectReplay(m *Machine, want string) {
	c.t.Helper()
	k := readStream(c.Cluster, "reader", m, "first", 1000)
	defer k.Abort()
	expectDelivered(k, "a replay through "+m.Name, want)
}

// expectObjects checks that the given segments still have their objects.
func (c tieredCluster) expectObjects(segments []storedSegment, when string) {
	c.t.Helper()
	for _, s := range segments {
		if uint64(len(c.objects.Content(s.key()))) != s.Size {
			c.t.Errorf("the object %s is gone %s", s.key(), when)
		}
	}
}

// awaitReport waits until the response to a GET contains a text.
func (c tieredCluster) awaitReport(m *Machine, route, text string) {
	c.t.Helper()
	if !c.awaitNoProblem(5*time.Minute, fmt.Sprintf("%s reports %q", route, text), func() string {
		time.Sleep(time.Second)
		report := m.request(http.MethodGet, route, "").Body.String()
		if !strings.Contains(report, text) {
			return "the response is " + report
		}
		return ""
	}) {
		c.t.FailNow()
	}
}

func (c tieredCluster) awaitHealthy() {
	c.t.Helper()
	for _, m := range c.Machines {
		c.awaitReport(m, "/api/warren/cluster", `"verdict":"healthy"`)
	}
}

// deleteStream deletes the stream, and waits until the objects below the cluster's ID are gone.
func (c tieredCluster) deleteStream() {
	c.change(c.Machines[0], http.MethodDelete, "/api/queues/%2F/s", "")
	c.awaitNoObjects(c.Machines[0].Node().Status().ClusterID + "/")
}

func TestEveryKindOfReaderReadsOffloadedMessages(t *testing.T) {
	for _, replicas := range []int{3, 1} { // with one replica, the readers' node has none
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			withTieredStream(t, func(c tieredCluster) {
				c.expectReplay(c.Machines[1], joined(1, tieredMessages))
				c.readWithOtherProtocols(1)
				c.readWithFilters(2)

				p := c.Connect("operator", c.Machines[1])
				if got := p.browsed(c.Machines[1], "s"); got != joined(1, tieredMessages) {
					c.t.Errorf("browsing shows %s", got)
				}
				var found struct{ Messages []struct{ Payload string } }
				p.api(c.Machines[2], http.MethodGet, "/api/warren/queues/%2F/s/messages?header=n%3D7", "", &found)
				if len(found.Messages) != 1 || found.Messages[0].Payload != "7" {
					c.t.Errorf("a search for message 7 finds %v", found.Messages)
				}

				shovel := shovelScript(c)
				shovel.set(`"src-uri":"amqp://","src-queue":"s","dest-uri":"amqp://","dest-queue":"dst","src-consumer-args":{"x-stream-offset":"first"}`)
				shovel.awaitState("running", "")
				time.Sleep(5 * time.Second)
				shovel.wantQueue("dst", numbers(1, tieredMessages))
				c.seekByTime(2)
			}, func(cfg *node.Config) { cfg.Replicas = replicas })
		})
	}
}

func (c tieredCluster) readWithOtherProtocols(machine int) {
	source := queueSource10("s")
	source.Filter = wire10.Map{{Key: wire10.Symbol("rabbitmq:stream-offset-spec"), Value: wire10.Symbol("first")}}
	k, _ := receiver10(c.t, c.Cluster, machine, source, wire10.SenderSettled)
	k.Credit(0, 0, tieredMessages)
	k.ExpectBodies(joined(1, tieredMessages))

	s := openStreamSession(c.t, c.Cluster, c.Machines[machine])
	defer s.Close()
	s.do(sc.Subscribe, uint8(0), "s", sc.First, uint16(1000), sc.Map{})
	for next := uint64(0); next < tieredMessages; {
		f, err := s.Expect(sc.Deliver)
		s.check(err)
		chunk, err := f.Chunk()
		s.check(err)
		for _, e := range chunk.Entries {
			if next++; e.Offset != next-1 || !strings.HasSuffix(string(e.Data), fmt.Sprint(next)) {
				c.t.Fatalf("the stream protocol delivers %q at offset %d, want message %d", e.Data, e.Offset, next)
			}
		}
	}

	socket, err := c.network.Dialer("clients")(c.t.Context(), c.Machines[machine].host+":"+workload.STOMPPort)
	s.check(err)
	stomp := stompclient.New(socket)
	defer stomp.Close()
	s.check(socket.SetDeadline(time.Now().Add(time.Minute)))
	_, err = stomp.Connect("login:guest", "passcode:guest")
	s.check(err)
	s.check(stomp.Send("SUBSCRIBE", nil, "destination:/amq/queue/s", "id:1", "ack:client", "prefetch-count:100", "x-stream-offset:first"))
	for _, want := range numbers(1, tieredMessages) {
		if m, err := stomp.Expect("MESSAGE"); err != nil || string(m.Body) != want {
			c.t.Fatalf("STOMP delivers %q (error: %v), want %s", m.Body, err, want)
		}
	}
}

func (c tieredCluster) readWithFilters(machine int) {
	k := subscribeWith(c.Cluster, "filtered", machine, "s", 100, wire.Table{"x-stream-offset": "first", "x-stream-filter": "1", "x-filter": "n < 12 OR n > 56"})
	defer k.Abort()
	expectDelivered(k, "with a filter value and a selector", "1 4 7 10 58")
}

// seekByTime offloads later messages, and subscribes at a time in the pause before them.
func (c tieredCluster) seekByTime(machine int) {
	pause := time.Now()
	time.Sleep(2 * time.Second)
	c.publish(tieredMessages+1, 2*tieredMessages)
	c.mustOffload()
	k := readStream(c.Cluster, "by time", c.Machines[machine], pause, 1000)
	defer k.Abort()
	expectDelivered(k, "from a time", joined(tieredMessages+1, 2*tieredMessages))
}

func TestOnlyColdReadersWaitForAFailingObjectStore(t *testing.T) {
	for kind, cause := range map[string]objectstore.Cause{"down": objectstore.Unreachable, "hang": objectstore.Slow, "denied": objectstore.Denied} {
		t.Run(kind, func(t *testing.T) {
			withTieredStream(t, func(c tieredCluster) {
				const last = tieredMessages + 30
				heal := c.objects.fail(kind, nil)
				cold := readStream(c.Cluster, "cold", c.Machines[1], "first", 1000)
				recent := readStream(c.Cluster, "recent", c.Machines[1], int64(tieredMessages-5), 1000)
				began := time.Now()
				c.publish(tieredMessages+1, last)
				expectDelivered(recent, "during the outage", joined(tieredMessages-4, last))
				if took := time.Since(began); took > 5*time.Second {
					c.t.Errorf("publishing and reading took %v during the outage, and take 3.3 s without one", took)
				}
				c.awaitReport(c.Machines[2], "/api/warren/cluster", cause.Text())
				if got := cold.Deliveries(0, 0); got != "" {
					c.t.Errorf("the cold reader got %s during the outage", got)
				}
				for _, m := range c.Machines {
					names, err := m.streamFiles()
					for _, s := range m.segments() {
						if !s.Offloaded && !slices.Contains(names, s.file()) {
							c.t.Errorf("%s lacks %s, which is not offloaded (error: %v)", m.Name, s.file(), err)
						}
					}
				}
				heal()
				expectDelivered(cold, "after the outage", joined(1, last))
				c.mustOffload()
				c.awaitHealthy()
			})
		})
	}
}

func TestADamagedObjectIsReportedUntilItIsPutBackOrGivenUp(t *testing.T) {
	for _, how := range []string{"missing", "corrupt"} {
		for _, remedy := range []string{"put back", "file copied", "given up"} {
			t.Run(how+", "+remedy, func(t *testing.T) {
				withTieredStream(t, func(c tieredCluster) { c.damageAndRemedy(how, remedy) })
			})
		}
	}
}

func (c tieredCluster) damageAndRemedy(how, remedy string) {
	s := c.mustOffload()[1]
	intact, before := c.objects.Content(s.key()), int(s.First)-1
	c.objects.SetContent(s.key(), nil)
	if how == "corrupt" {
		c.objects.SetContent(s.key(), make([]byte, s.Size))
	}
	k := readStream(c.Cluster, "reader", c.Machines[1], "first", 1000)
	c.awaitReport(c.Machines[2], "/api/warren/stuck", "stream_messages_unavailable")
	c.awaitReport(c.Machines[2], unavailablePath, s.file())
	expectDelivered(k, "before the damage", joined(1, before))

	want := joined(1, tieredMessages)
	switch remedy {
	case "put back":
		c.objects.SetContent(s.key(), intact)
	case "file copied":
		c.Machines[2].putStreamFile(c.t, s.file(), intact)
	default:
		mustRequest(c.t, c.Machines[2], http.MethodPost, unavailablePath+"/give-up", "")
		want = joined(1, before) + " " + joined(int(s.Last)+1, tieredMessages)
	}
	expectDelivered(k, "after the remedy", want)
	k.Abort()
	c.awaitHealthy()
	c.mustOffload()
	if remedy == "given up" { // an object that returns brings its messages back
		c.objects.SetContent(s.key(), intact)
		c.Await(5*time.Minute, "the segment returns", func() bool {
			return slices.ContainsFunc(c.Machines[2].segments(), func(o storedSegment) bool { return o.file() == s.file() })
		})
	}
	c.expectReplay(c.Machines[2], joined(1, tieredMessages))
	if !slices.Equal(c.objects.Content(s.key()), intact) {
		c.t.Error("the object is still damaged")
	}
	c.deleteStream()
}

func (m *Machine) putStreamFile(t *testing.T, name string, content []byte) {
	f, err := m.running().files.Create(path.Join(streamsDir, name))
	if err == nil {
		err = f.WriteV([][]byte{content}, 0)
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestARestoredClusterIsIndependentOfItsSourcesObjects(t *testing.T) {
	withTieredStream(t, func(source tieredCluster) {
		t, segments := source.t, source.mustOffload()
		file := restoreNode{m: source.Machines[1]}.must(t, http.MethodGet, "/api/warren/backup", "")
		for _, store := range []*objectStore{nil, source.objects} {
			c := tieredCluster{NewCluster(t, *seed+1, 1), t}
			defer c.finish(t)
			withObjectStore(store)(c.Cluster)
			c.Start()
			if !c.AwaitReady(time.Minute) {
				return
			}
			if result, warnings, err := (restoreNode{m: c.Machines[0]}).restore(t, file, restore.Options{}); err != nil {
				t.Fatalf("restore: %v: %+v\n%s", err, result, warnings)
			}
			c.expectReplay(c.Machines[0], joined(1, tieredMessages))
			if store != nil {
				c.publish(tieredMessages+1, 2*tieredMessages)
				c.mustOffload()
				c.expectReplay(c.Machines[0], joined(1, 2*tieredMessages))
				c.deleteStream()
			}
		}
		source.expectObjects(segments, "after the restored stream was deleted")
		source.expectReplay(source.Machines[2], joined(1, tieredMessages))
	})
}

func TestAStandbyIsIndependentOfItsPrimarysObjects(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		east, west := tieredCluster{p.east.Cluster, p.T}, tieredCluster{p.west.Cluster, p.T}
		east.createTieredStream()
		p.follow()
		p.catchUp()
		segments := east.mustOffload()
		west.mustOffload()
		restart := p.east.kill()
		p.promote()
		west.expectReplay(west.Machines[0], joined(1, tieredMessages))
		west.publish(tieredMessages+1, tieredMessages+20)
		west.mustOffload()
		west.expectReplay(west.Machines[0], joined(1, tieredMessages+20))
		west.deleteStream()
		restart()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		east.expectObjects(segments, "after the promoted standby has deleted the stream")
	}, func(r *regions) { r.shareObjectStore(1, tieredSegments) })
}

func TestAReplacedNodeCopiesOnlyTheLocalPart(t *testing.T) {
	withTieredStream(t, func(c tieredCluster) {
		m := c.Machines[2]
		want, before := segmentFilesOn(m), c.objects.Stats()
		if len(want) == 0 {
			c.t.Fatal("no segment is local")
		}
		m.Kill()
		m.Wipe()
		m.Start()
		if !c.awaitConverged() {
			return
		}
		c.awaitHealthy()
		c.mustOffload()
		if got := segmentFilesOn(m); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			c.t.Errorf("the new node has the files %v, want %v", got, want)
		}
		if after := c.objects.Stats(); after != before {
			c.t.Errorf("the rebuild has used the object store: %s before, and %s after", before, after)
		}
		c.expectReplay(m, joined(1, tieredMessages))
	})
}

func TestANodeWithTheWrongObjectStoreDeletesNothing(t *testing.T) {
	for wrong, finding := range map[string]string{"none": health.StoreNotConfigured, "another bucket": health.ObjectsNotVisible, "denied": health.StoreFailing} {
		t.Run(wrong, func(t *testing.T) {
			withTieredStream(t, func(c tieredCluster) {
				m := c.Machines[2]
				m.Kill()
				heal := func() {}
				switch wrong {
				case "another bucket":
					m.otherStore = func(p *process) objectstore.Store { return storeClient{newObjectStore(1), p} }
				case "none":
					m.otherStore = func(*process) objectstore.Store { return nil }
				default:
					heal = c.objects.fail(wrong, m)
				}
				m.Start()
				c.awaitConverged()
				old := len(c.mustOffload())
				c.publish(tieredMessages+1, 2*tieredMessages)
				time.Sleep(time.Minute)
				segments, names := m.segments(), segmentFilesOn(m)
				if !segments[old].Offloaded {
					c.t.Fatal("the other nodes have offloaded nothing more")
				}
				for _, s := range segments[old:] {
					if !slices.Contains(names, s.file()) {
						c.t.Errorf("the node has deleted %s", s.file())
					}
				}
				c.expectReplay(m, joined(1, 2*tieredMessages)) // the oldest messages come from another replica
				c.awaitReport(c.Machines[0], "/api/warren/cluster", finding)

				heal()
				m.Kill()
				m.otherStore = nil
				m.Start()
				c.awaitConverged()
				c.mustOffload()
				c.awaitHealthy()
			})
		})
	}
}

func TestATieredStreamSurvivesAForcedRecovery(t *testing.T) {
	t.Parallel()
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := tieredCluster{cluster, t}
		c.Spare().Start()
		c.Spare().Start()
		if !c.awaitConverged() {
			return
		}
		c.createTieredStream()
		survivor, segments := c.Machines[0], c.mustOffload()
		g := groupOf(survivor, "s")
		lost := slices.DeleteFunc(c.all()[1:], func(m *Machine) bool {
			return !slices.ContainsFunc(g.Replicas, func(id string) bool { return strings.HasPrefix(id, m.Name+"@") })
		})
		for _, m := range lost {
			m.Crash()
		}
		time.Sleep(30 * time.Second)
		mustCall(t, survivor, http.MethodPost, fmt.Sprint("/api/warren/recovery/", g.ID), "", http.StatusOK, nil)
		c.Await(time.Minute, "the stream has a leader", func() bool { return groupOf(survivor, "s").Leader != "" })
		c.expectReplay(survivor, joined(1, tieredMessages))
		c.publish(tieredMessages+1, 2*tieredMessages)
		for _, m := range lost {
			m.Start()
		}
		if !c.awaitConverged() {
			return
		}
		c.mustOffload()
		c.expectObjects(segments, "after the recovery")
		c.expectReplay(lost[0], joined(1, 2*tieredMessages))
		c.deleteStream()
	}, withObjectStore(newObjectStore(*seed)))
}

// A restarted follower begins with a snapshot that lists segments as local, although their files are gone from all nodes.
func TestARestartedFollowerDoesNotReportUnneededFilesAsLost(t *testing.T) {
	for _, key := range []string{"local-max-length-bytes", "max-length-bytes"} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			directed(t, func(t *testing.T, cluster *Cluster) {
				c, m := tieredCluster{cluster, t}, cluster.Machines[2]
				c.publish(1, tieredMessages)
				time.Sleep(time.Minute) // the replicas take a snapshot
				c.setLimit(key, tieredLocal)
				c.Await(time.Minute, "the oldest files are deleted", func() bool { return len(segmentFilesOn(m)) <= 3 })
				m.Kill()
				undelay := c.delayClass(c.linksTo(2), appends, time.Second)
				m.Start()
				time.Sleep(10 * time.Second)
				undelay()
				c.awaitHealthy()
				if strings.Contains(c.log.String(), "cannot repair") {
					t.Error("a node has logged that it cannot repair a file")
				}
			}, withObjectStore(newObjectStore(*seed)), func(c *Cluster) { c.limits.Entries = tieredMessages })
		})
	}
}
