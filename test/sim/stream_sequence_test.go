//go:build system

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	sc "github.com/warrenmq/warren/test/streamclient"
)

// withNamedPublisher calls f when the publisher "p" has stored ID 1 through the node with index old. Neither that node nor the one of the
// session other leads the stream.
func withNamedPublisher(t *testing.T, f func(c *Cluster, old int, publisher, other streamSession)) {
	synctest.Test(t, func(t *testing.T) {
		withSmallSegments(t, func(c *Cluster) {
			admin := openStreamSession(t, c, c.Machines[0])
			defer admin.Close()
			admin.do(sc.Create, "events", sc.Map{})
			time.Sleep(time.Second)
			old := c.other(c.Leads("events"))
			publisher, other := openStreamSession(t, c, c.Machines[old]), openStreamSession(t, c, c.Machines[c.other(old)])
			defer publisher.Close()
			defer other.Close()
			publisher.do(sc.DeclarePublisher, uint8(0), "p", "events")
			publisher.publish(1)
			f(c, old, publisher, other)
		})
	})
}

func (s streamSession) sendEntry(id uint64) {
	s.check(s.Send(sc.Publish, uint8(0), uint32(1), id, sc.Encode([]byte{0, 0x53, 0x75, 0xa0, 0})))
}

func (s streamSession) expectSequence(want uint64) {
	s.t.Helper()
	began := time.Now()
	got := s.do(sc.QueryPublisherSequence, "p", "events").Uint64()
	if took := time.Since(began); got != want || took > 3*time.Second {
		s.t.Errorf("the publishing ID is %d after %v, want %d within 3 s", got, took, want)
	}
}

// An application numbers its new messages from the queried ID on. If old entries raised that ID, the new ones would be dropped as duplicates.
func TestEntriesOnAPartitionedNodeCannotRaiseAQueriedPublishingID(t *testing.T) {
	for _, outage := range []time.Duration{0, 2 * time.Minute} {
		withNamedPublisher(t, func(c *Cluster, old int, publisher, other streamSession) {
			heal := c.Isolate(old)
			publisher.sendEntry(2)
			publisher.sendEntry(3)
			time.Sleep(10 * time.Millisecond)
			publisher.Close()
			other.expectSequence(1)
			time.Sleep(outage)
			heal()
			time.Sleep(20 * time.Second)
			other.expectSequence(1)

			returned := openStreamSession(other.t, c, c.Machines[old])
			defer returned.Close()
			returned.do(sc.DeclarePublisher, uint8(0), "p", "events")
			returned.expectSequence(1)
			returned.publish(2)
			other.expectSequence(2)
		})
	}
}

func TestQueryingAPublishingIDWaitsForOtherNodesAndKeepsTheirPublishers(t *testing.T) {
	withNamedPublisher(t, func(c *Cluster, old int, publisher, other streamSession) {
		c.delay(c.Machines[old], 200*time.Millisecond)
		for id := uint64(2); id < 5; id++ {
			publisher.sendEntry(id)
			time.Sleep(10 * time.Millisecond)
			other.expectSequence(id)
			_, err := publisher.Expect(sc.PublishConfirm)
			publisher.check(err)
		}
		c.delay(c.Machines[old], 0)
		publisher.publish(5)
		c.Machines[old].Kill()
		other.expectSequence(5)
		other.do(sc.DeclarePublisher, uint8(0), "p", "events")
		other.publish(6)
	})
}

// A node cannot tell the frames that were waiting in a lost connection's socket from new ones, so the test sends them late.
func TestUnreadFramesOfALostConnectionCannotUseUpTheSuccessorsIDs(t *testing.T) {
	for _, queryFirst := range []bool{false, true} { // the Go client queries first, and the Java and JavaScript clients declare first
		withNamedPublisher(t, func(_ *Cluster, _ int, lost, successor streamSession) {
			if queryFirst {
				successor.expectSequence(1)
			}
			successor.do(sc.DeclarePublisher, uint8(0), "p", "events")
			successor.expectSequence(1)
			lost.sendEntry(2)
			lost.sendEntry(3)
			time.Sleep(time.Second)
			successor.expectSequence(1)
			_, err := lost.Expect(sc.MetadataUpdate)
			lost.check(err)
			successor.publish(2)
			successor.expectSequence(2)
		})
	}
}

func TestADeclarationFailsIfTheConnectionHasQueriedAnOutdatedID(t *testing.T) {
	withNamedPublisher(t, func(_ *Cluster, _ int, lost, successor streamSession) {
		successor.expectSequence(1)
		lost.publish(2)
		if _, err := successor.Do(sc.DeclarePublisher, uint8(0), "p", "events"); err == nil {
			successor.t.Fatal("the declaration succeeded, so the client would reuse ID 2")
		}
		lost.sendEntry(3) // the failed declaration has fenced it, so the next attempt succeeds
		time.Sleep(time.Second)
		successor.expectSequence(2)
		successor.do(sc.DeclarePublisher, uint8(0), "p", "events")
		successor.publish(3)
	})
}

func TestAQueryWaitsForTheUnreadInputOfALostConnection(t *testing.T) {
	withNamedPublisher(t, func(c *Cluster, old int, lost, successor streamSession) {
		limitDisk := func(limit string) {
			for _, m := range c.Machines {
				c.change(m, "PUT", "/api/warren/nodes/"+m.Name+"/limits/disk", `{"value":"`+limit+`"}`)
			}
			time.Sleep(15 * time.Second)
		}
		limitDisk("1000000GB")
		successor.expectSequence(1)
		lost.sendEntry(2)
		lost.sendEntry(3)
		time.Sleep(10 * time.Millisecond)
		lost.Close()
		if f, err := successor.Do(sc.QueryPublisherSequence, "p", "events"); err == nil {
			t.Fatalf("the publishing ID is %d, although unread entries can raise it", f.Uint64())
		}
		limitDisk("1MB")
		stored := successor.do(sc.QueryPublisherSequence, "p", "events").Uint64()
		time.Sleep(time.Second)
		successor.expectSequence(stored)
	})
}

// A connection reads nothing while it waits for its own queries. Their responses must not wait for that input, but all others must.
func TestAQueryWaitsForTheInputBehindAnotherConnectionsQuery(t *testing.T) {
	for _, references := range [][]string{{"p"}, {"other", "other", "other"}} {
		withNamedPublisher(t, func(c *Cluster, old int, lost, successor streamSession) {
			c.delay(c.Machines[old], 100*time.Millisecond)
			for i, reference := range references {
				lost.check(lost.Send(sc.QueryPublisherSequence, uint32(1000+i), reference, "events"))
			}
			lost.sendEntry(2)
			lost.sendEntry(3)
			time.Sleep(10 * time.Millisecond)
			successor.expectSequence(3)
			c.delay(c.Machines[old], 0)
		})
	}
}
