//go:build system

package sim

import (
	"fmt"
	"maps"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// lastIndexes returns the position of each replica of a queue group.
func (r *regions) lastIndexes() map[string]uint64 {
	indexes := map[string]uint64{}
	for _, m := range slices.Concat(r.east.Machines, r.west.Machines) {
		for _, g := range m.Node().Replicas() {
			indexes[fmt.Sprintf("%s/group %d", m.Name, g.ID())] = g.Digest().Last
		}
	}
	return indexes
}

func TestAnIdlePairCopiesTheLastAckAndThenWritesToNoQueueGroup(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		s.Must(&wire.BasicGet{Queue: "orders"}, &wire.BasicGet{Queue: "orders"})
		p.check(s.Send(&wire.BasicAck{DeliveryTag: 2}))
		time.Sleep(10 * time.Second)
		before := p.lastIndexes()
		time.Sleep(20 * time.Second)
		if after := p.lastIndexes(); !maps.Equal(before, after) {
			p.Errorf("the logs of idle queue groups grew from\n%v to\n%v", before, after)
		}
		for _, c := range []region{p.east, p.west} {
			if s := p.status(c); s.State != standby.Following || s.LagSeconds == nil || *s.LagSeconds > 5 {
				p.Errorf("%s reports %s, want a small lag", c.site.Name, promotion.Describe(s))
			}
		}
		p.expectQueue(p.west, "orders", "1 3")
	})
}

// logBytes estimates the size of a node's log from the number of its segments.
func (p pairTest) logBytes(m *Machine) int {
	names, err := m.running().files.ReadDir("/data/log")
	p.check(err)
	return seamSegmentBytes * len(slices.DeleteFunc(names, func(name string) bool { return path.Ext(name) != ".seg" }))
}

// churn passes messages through a queue on east.
func (p pairTest) churn(s *Script, size int) {
	const step = 512 << 10
	for range size / step {
		p.publishRandom(p.east, "churn", step)
		s.Must(&wire.QueuePurge{Queue: "churn"})
		time.Sleep(time.Second)
	}
}

func TestACutLinkNeitherBlocksThePrimaryNorHoldsItsLog(t *testing.T) {
	const volume = 8 << 20
	withStandby(t, func(p pairTest, s *Script) {
		heal, cut := p.cutLink(), time.Now()
		p.churn(s, volume)
		s.fillQueue("orders", nil, "4")
		for _, m := range p.east.Machines {
			p.east.Await(2*time.Minute, m.Name+" has compacted its log", func() bool { return p.logBytes(m) < volume/4 })
		}
		for _, c := range []region{p.east, p.west} {
			least := (time.Since(cut) - time.Second).Seconds()
			if s := p.status(c); s.State != standby.Lagging || s.LagSeconds == nil || *s.LagSeconds < least {
				p.Errorf("%s reports %s, want a lag of at least %.0f s", c.site.Name, promotion.Describe(s), least)
			}
		}
		heal()
		p.catchUp()
		p.expectQueue(p.west, "orders", "1 2 3 4")
		p.expectQueue(p.west, "churn", "")
		p.check(p.east.site.Await(p.Context(), "is followed", func(s standby.Status) bool { return s.State == standby.Following }))
	})
}

func TestMaxLagBlocksPublishersUntilTheStandbyCatchesUp(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		r := p.west.site.FollowRequest(p.east.site)
		r.MaxLagSeconds = 20
		p.check(p.west.site.JSON(p.Context(), 0, http.MethodPut, "/api/standby", r, nil))
		p.check(p.east.site.Await(p.Context(), "knows the limit", func(s standby.Status) bool { return s.MaxLagSeconds > 0 }))
		p.catchUp()
		heal := p.cutLink()
		time.Sleep(5 * time.Second)
		s.fillQueue("orders", nil, "4")
		time.Sleep(25 * time.Second)
		s.PublishTo("orders", "5") // the publish that blocks a connection may still pass
		time.Sleep(time.Second)
		s.PublishTo("orders", "6")
		time.Sleep(5 * time.Second)
		if s.Confirmed() == 6 {
			p.Errorf("publishers are not blocked: %s", promotion.Describe(p.status(p.east)))
		}
		heal()
		s.AwaitConfirms(time.Minute)
		p.catchUp()
		p.expectQueue(p.west, "orders", "1 2 3 4 5 6")
	})
}

func TestTimeChangesNothingOnAStandby(t *testing.T) {
	const timeout = 15 * time.Second
	withStandby(t, func(p pairTest, s *Script) {
		ms := timeout.Milliseconds()
		s.fillQueue("ttl", wire.Table{"x-message-ttl": ms, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "orders"}, "brief")
		s.fillQueue("expires", wire.Table{"x-expires": ms}, "unused")
		s.publishIDs("", "orders", wire.Table{"x-deliver-at": time.Now().Add(timeout).UnixMilli()}, "scheduled")
		s.AwaitConfirms(time.Second)
		want := p.contents(p.east, "")
		p.catchUp()
		heal := p.cutLink()
		time.Sleep(2 * timeout)
		if got := p.contents(p.west, ""); !reflect.DeepEqual(got, want) {
			p.Errorf("the standby holds\n%+v, want\n%+v", got, want)
		}
		want = p.contents(p.east, "")
		if _, exists := want["expires"]; exists || len(want["orders"]) != 5 {
			p.Fatalf("time has not changed the primary: %+v", want)
		}
		heal()
		p.catchUp()
		if got := p.contents(p.west, ""); !reflect.DeepEqual(got, want) {
			p.Errorf("after catching up, the standby holds\n%+v, want\n%+v", got, want)
		}
	})
}

func TestAStandbyCopiesDeletionsButNotAnEmptyReplacement(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		p.check(p.east.site.Insist(p.Context(), http.MethodPut, "/api/users/alice", map[string]string{"password": "secret", "tags": ""}))
		p.catchUp()
		p.expectStatus(p.west, http.MethodGet, "/api/users/alice", nil, http.StatusOK)

		s.Must(&wire.QueueDelete{Queue: "orders"})
		s.fillQueue("orders", nil, "new")
		p.expectStatus(p.east, http.MethodDelete, "/api/users/alice", nil, http.StatusNoContent)
		p.catchUp()
		p.expectQueue(p.west, "orders", "new")
		p.expectStatus(p.west, http.MethodGet, "/api/users/alice", nil, http.StatusNotFound)

		p.east.kill()
		replaced := time.Now()
		for _, m := range p.east.Machines {
			m.Wipe()
		}
		p.check(p.awaitWhole())
		p.check(p.east.site.AddLinkUser(p.Context()))
		time.Sleep(20 * time.Second)
		if s := p.status(p.west); s.LastError == "" || s.RecoveryPoint == nil || s.RecoveryPoint.After(replaced.Add(time.Second)) {
			p.Errorf("the standby reports %s, want an error and its old recovery point", promotion.Describe(s))
		}
		p.expectRefusal(p.west, "following the empty cluster", http.MethodPut, "/api/standby", p.west.site.FollowRequest(p.east.site),
			"overwrite", "cluster")
		p.expectQueue(p.west, "orders", "new")
		if s := p.status(p.east); s.Role != "none" || !s.Serving {
			p.Errorf("the empty cluster reports %s, want no role", promotion.Describe(s))
		}
	})
}

func TestFollowRefusesBadInputAndChangesNothing(t *testing.T) {
	t.Parallel()
	withRegions(t, 3, func(p pairTest) {
		p.east.client().fillQueue("orders", nil, "1")
		untagged := map[string]string{"password": promotion.Password, "tags": "management"}
		p.check(p.east.site.Insist(p.Context(), http.MethodPut, "/api/users/untagged", untagged))
		refuse := func(what string, change func(*standby.FollowRequest), words ...string) {
			r := p.west.site.FollowRequest(p.east.site)
			change(&r)
			p.expectRefusal(p.west, what, http.MethodPut, "/api/standby", r, words...)
			for _, c := range []region{p.east, p.west} {
				if s := p.status(c); s.Role != "none" || !s.Serving {
					p.Fatalf("after %s, %s reports %s", what, c.site.Name, promotion.Describe(s))
				}
			}
		}
		refuse("a wrong address", func(r *standby.FollowRequest) { r.URLs = []string{"http://127.0.0.9:15672"} }, "127.0.0.9")
		refuse("its own address", func(r *standby.FollowRequest) { r.URLs = r.OwnURLs }, "password", "itself", "own", "same")
		refuse("a wrong password", func(r *standby.FollowRequest) { r.Password += "-wrong" }, "password")
		refuse("a user without the tag", func(r *standby.FollowRequest) { r.User = "untagged" }, "tag")
		p.west.client().fillQueue("local", nil, "kept")
		refuse("a standby with data", func(*standby.FollowRequest) {}, "overwrite")
		p.expectQueue(p.west, "local", "kept")

		p.check(p.west.site.Follow(p.Context(), p.east.site, true))
		if contents := p.contents(p.west, ""); len(contents) != 1 || storedIDs(contents["orders"]) != "1" {
			p.Errorf("after overwriting, the standby holds %+v, want only the primary's queue", contents)
		}
	})
}

func TestAStandbyRefusesClientsAndChangesButServesReads(t *testing.T) {
	withStandby(t, func(p pairTest, _ *Script) {
		status := p.status(p.west)
		if status.PeerName == "" || status.Serving {
			p.Fatalf("the standby reports %s", promotion.Describe(status))
		}
		names := []string{strings.ToLower(status.PeerName), p.east.Machines[0].host}
		for _, m := range p.west.Machines {
			_, err := p.west.Dial("client", m, events{})
			reason := strings.ToLower(fmt.Sprint(err))
			if err == nil || !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(reason, name) }) {
				p.Errorf("the login on %s ends with %v, want a refusal with one of %q", m.Name, err, names)
			}
			if err := m.Node().Readiness(); err != nil {
				p.Errorf("%s is not ready: %v", m.Name, err)
			}
		}
		p.expectRefusal(p.west, "a declaration", http.MethodPut, "/api/queues/%2F/new", map[string]bool{"durable": true}, names...)
		p.expectRefusal(p.west, "a purge", http.MethodDelete, "/api/queues/%2F/orders/contents", nil, names...)
		p.expectStatus(p.west, http.MethodGet, "/api/queues/%2F/orders", nil, http.StatusOK)
		p.expectStatus(p.west, http.MethodGet, "/api/health/checks/is-in-service", nil, http.StatusServiceUnavailable)
		p.expectStatus(p.east, http.MethodGet, "/api/health/checks/is-in-service", nil, http.StatusOK)
		p.expectQueue(p.west, "orders", "1 2 3")
		for _, c := range []region{p.east, p.west} {
			for _, path := range []string{"/api/standby", "/api/definitions", "/api/warren/backup"} {
				if strings.Contains(p.expectStatus(c, http.MethodGet, path, nil, http.StatusOK), promotion.Password) {
					p.Errorf("%s on %s has the password of the link", path, c.site.Name)
				}
			}
		}
		if strings.Contains(p.east.log.String(), promotion.Password) {
			p.Error("the log has the password of the link")
		}
	})
}
