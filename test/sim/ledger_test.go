//go:build system

package sim

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func (s *Script) expectLedger(m *Machine, queue, want string) {
	s.tb.Helper()
	var q struct{ Ledger json.RawMessage }
	s.api(m, "GET", "/api/queues/%2F/"+queue, "", &q)
	if string(q.Ledger) != want {
		s.tb.Errorf("the ledger of %s is\n%s, want\n%s", queue, q.Ledger, want)
	}
}

func TestTheLedgerSurvivesFailover(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Connect("publisher", c.Machines[0])
		p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "other", Durable: true},
			&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-max-length": int32(4)}})
		leader := c.Leads("q")
		other := c.Machines[c.other(leader)]
		p.expectLedger(other, "q", `{"stored":0,"held":0,"removed":0,"acknowledged":0,"moved":0,"discarded":{},"dead_lettered":{},"dead_letters":{},"duplicates":0}`)
		p.PublishTo("q", "1", "2", "3", "4", "5")
		p.publishIDs("", "q", wire.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()}, "scheduled")
		p.AwaitConfirms(time.Second)
		p.api(other, "POST", "/api/warren/queues/%2F/q/messages/delete", `{"numbers":[2]}`, new(any))
		p.api(other, "POST", "/api/warren/queues/%2F/q/messages/move", `{"numbers":[3],"to":{"queue":"other"}}`, new(any))
		p.api(other, "POST", "/api/queues/%2F/q/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, new(any))
		p.Must(&wire.QueuePurge{Queue: "q"})
		p.PublishTo("q", "6")
		p.AwaitConfirms(time.Second)
		time.Sleep(time.Second)
		c.Machines[leader].Kill()
		time.Sleep(5 * time.Second)
		p.expectLedger(other, "q", `{"stored":7,"held":1,"removed":6,"acknowledged":1,"moved":1,"discarded":{"maxlen":1,"operator":1,"purged":2},"dead_lettered":{},"dead_letters":{},"duplicates":0}`)
	})
}

func TestLedgerRecordsDeadLetterOutcomes(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[1]
		p := c.Connect("publisher", c.Machines[0])
		p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "open", Durable: true},
			&wire.QueueDeclare{Queue: "full", Durable: true, Arguments: wire.Table{"x-max-length": int32(0), "x-overflow": "reject-publish"}})
		for _, to := range []struct{ outcome, exchange, key string }{
			{"confirmed", "", "open"}, {"no_target", "missing", ""}, {"cycle", "", "cycle"}, {"pending", "", "full"},
		} {
			p.Must(&wire.QueueDeclare{Queue: to.outcome, Durable: true, Arguments: wire.Table{
				"x-message-ttl": int32(10), "x-dead-letter-exchange": to.exchange, "x-dead-letter-routing-key": to.key}})
			p.PublishTo(to.outcome, "1")
			time.Sleep(time.Second)
			p.expectLedger(m, to.outcome, `{"stored":1,"held":0,"removed":1,"acknowledged":0,"moved":0,"discarded":{},"dead_lettered":{"expired":1},"dead_letters":{"`+to.outcome+`":1},"duplicates":0}`)
			var q struct {
				Missing string `json:"missing_dead_letter_exchange"`
			}
			p.api(m, "GET", "/api/queues/%2F/"+to.outcome, "", &q)
			if q.Missing != to.exchange {
				t.Errorf("queue %s reports the missing exchange %q, want %q", to.outcome, q.Missing, to.exchange)
			}
		}
	})
}
