//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// declareChain routes from "x" through "y" to the queue "q". Neither exchange is durable.
func (s *Script) declareChain(q *wire.QueueDeclare) {
	s.Must(&wire.ExchangeDeclare{Exchange: "x", Type: "fanout"}, &wire.ExchangeDeclare{Exchange: "y", Type: "fanout", AutoDelete: true},
		&wire.ExchangeBind{Source: "x", Destination: "y"}, q, &wire.QueueBind{Queue: "q", Exchange: "y"})
}

// expectChain redeclares "x", as a returning publisher does, and checks that it still leads to "q".
func expectChain(t *testing.T, s *Script) {
	t.Helper()
	if err := callPatiently(s, &wire.ExchangeDeclare{Exchange: "x", Type: "fanout"}); err != nil {
		t.Fatal(err)
	}
	s.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
	mustRoute(t, s, "x")
}

func TestRoutingToAReplicatedQueueSurvivesAClusterRestart(t *testing.T) {
	for _, tt := range []struct {
		name    string
		durable bool
		back    int // nodes
	}{{"durable", true, 3}, {"replicate_transient", false, 3}, {"a node stays down", true, 2}} {
		t.Run(tt.name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				c.Connect("old", c.Machines[0]).declareChain(&wire.QueueDeclare{Queue: "q", Durable: tt.durable})
				if !c.restartAll((*Machine).Stop) {
					return
				}
				for _, m := range c.Machines {
					m.Kill()
				}
				for _, m := range c.Machines[:tt.back] {
					m.Start()
				}
				if c.Await(time.Minute, "n1 serves", func() bool { return c.Machines[0].Node() != nil }) {
					expectChain(t, c.Connect("new", c.Machines[0]))
				}
			}, func(c *Cluster) { c.replicateTransient = !tt.durable })
		})
	}
}

func TestAStandbyKeepsNonDurableRoutingThroughRestartsAndAPromotion(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		s := p.east.client()
		s.declareChain(&wire.QueueDeclare{Queue: "q", Durable: true})
		s.Must(&wire.ExchangeDeclare{Exchange: "unbound", Type: "fanout"})
		p.follow()
		p.east.restartAll((*Machine).Kill)
		p.west.restartAll((*Machine).Kill)
		p.catchUp()
		p.cutLink()
		p.promote()
		p.west.restartAll((*Machine).Kill)
		expectChain(p.T, p.west.Connect("new", p.west.Machines[0]))
		if exchanges := p.expectStatus(p.west, "GET", "/api/exchanges/%2F", nil, http.StatusOK); strings.Contains(exchanges, "unbound") {
			p.Errorf("an exchange without a queue has survived: %s", exchanges)
		}
	})
}
