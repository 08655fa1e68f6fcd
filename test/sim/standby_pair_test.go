//go:build system

package sim

import (
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// pairTest is a scripted test of two clusters. With -seed 1, it prints their log.
type pairTest struct {
	*testing.T
	*regions
}

// withRegions calls f with two running clusters that are not paired yet. East has the user of the link.
func withRegions(t *testing.T, westNodes int, f func(pairTest)) {
	synctest.Test(t, func(t *testing.T) {
		p := pairTest{t, newRegions(t, 1, westNodes)}
		defer p.close(*seed != 0)
		p.east.limits, p.west.limits = shortLogs, shortLogs
		p.check(p.awaitWhole())
		p.check(p.east.site.AddLinkUser(t.Context()))
		f(p)
	})
}

// withStandby calls f when west follows east, whose queue "orders" holds the messages 1, 2 and 3. The script is a publisher on east.
func withStandby(t *testing.T, f func(pairTest, *Script)) {
	t.Parallel()
	withRegions(t, 3, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("orders", nil, "1", "2", "3")
		p.follow()
		f(p, s)
	})
}

func (c region) client() *Script { return c.Publisher("client", c.Machines[0]) }

func (s *Script) fillQueue(queue string, arguments wire.Table, ids ...string) {
	s.tb.Helper()
	s.Must(&wire.QueueDeclare{Queue: queue, Durable: true, Arguments: arguments})
	s.publishIDs("", queue, nil, ids...)
	s.AwaitConfirms(10 * time.Second)
}

func (p pairTest) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p pairTest) follow() {
	p.Helper()
	p.check(p.west.site.Follow(p.Context(), p.east.site, false))
}

func (p pairTest) catchUp() {
	p.Helper()
	p.check(p.west.site.CatchUp(p.Context()))
}

func (p pairTest) promote() {
	p.Helper()
	_, err := p.west.site.Promote(p.Context())
	p.check(err)
}

func (p pairTest) status(c region) standby.Status {
	p.Helper()
	status, err := c.site.Status(p.Context(), 0)
	p.check(err)
	return status
}

func (p pairTest) contents(c region, query string) promotion.Contents {
	p.Helper()
	contents, err := c.site.Contents(p.Context(), 0, "/", query)
	p.check(err)
	return contents
}

func storedIDs(messages []promotion.Stored) string {
	var ids []string
	for _, m := range messages {
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, " ")
}

func (p pairTest) expectQueue(c region, queue, want string) {
	p.Helper()
	messages, exists := p.contents(c, "")[queue]
	if got := storedIDs(messages); got != want || !exists {
		p.Errorf("the queue %s on %s holds %.200q (exists: %t), want %q", queue, c.site.Name, got, exists, want)
	}
}

// expectStatus checks the HTTP status of a request, and returns the response.
func (p pairTest) expectStatus(c region, method, path string, body any, want int) string {
	p.Helper()
	status, response, err := c.site.Call(p.Context(), 0, method, path, body)
	if status != want {
		p.Errorf("%s %s on %s: status %d, want %d: %s, error %v", method, path, c.site.Name, status, want, response, err)
	}
	return string(response)
}

// expectRefusal checks that a request fails, with a reason that has one of the given words in lowercase.
func (p pairTest) expectRefusal(c region, what, method, path string, body any, words ...string) {
	p.Helper()
	status, response, err := c.site.Call(p.Context(), 0, method, path, body)
	p.check(err)
	named := false
	for _, word := range words {
		named = named || strings.Contains(strings.ToLower(string(response)), word)
	}
	if status < http.StatusBadRequest || !named || strings.Contains(string(response), promotion.Password) {
		p.Errorf("%s: status %d, %s; want an error with one of %q, and without the password", what, status, response, words)
	}
}

// expectNoLogin checks that every node refuses clients.
func (p pairTest) expectNoLogin(c region, when string) {
	p.Helper()
	for i, m := range c.Machines {
		if c.site.Login(p.Context(), i) == nil {
			p.Errorf("%s admits a client %s", m.Name, when)
		}
	}
}

// publishRandom publishes bytes that do not compress.
func (p pairTest) publishRandom(c region, queue string, size int) {
	p.Helper()
	s, random, body := c.client(), rand.NewChaCha8([32]byte{}), make([]byte, 16<<10)
	defer s.Abort()
	s.Must(&wire.QueueDeclare{Queue: queue, Durable: true})
	for range size / len(body) {
		_, err := random.Read(body)
		p.check(err)
		s.PublishTo(queue, string(body))
	}
	s.AwaitConfirms(time.Minute)
}
