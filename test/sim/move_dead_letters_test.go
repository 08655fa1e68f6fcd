//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/moveplan"
)

// withSilentTarget starts a move of q, whose dead letter 1 has reached the queue healthy, and awaits a response from the queue far.
func withSilentTarget(t *testing.T, f func(t *testing.T, c *Cluster, p *Script)) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		p := c.Publisher("p", m)
		p.fillQueue("q", wire.Table{"x-dead-letter-exchange": "amq.fanout", "x-max-length": int32(1)}, "1")
		p.Must(&wire.QueueDeclare{Queue: "healthy", Durable: true}, &wire.QueueDeclare{Queue: "far", Durable: true})
		p.Must(&wire.QueueBind{Queue: "healthy", Exchange: "amq.fanout"}, &wire.QueueBind{Queue: "far", Exchange: "amq.fanout"})
		moveByRequest(t, c, "far", `{"node":"n3","replicas":1}`)
		c.Machines[2].Kill()
		time.Sleep(20 * time.Second)
		p.publishIDs("", "q", nil, "2")
		p.AwaitConfirms(time.Second)
		mustCall(t, m, http.MethodPut, moveRoute("q"), `{"node":"n2","replicas":1}`, http.StatusOK, nil)
		time.Sleep(4 * time.Second)
		if move := queuePlacementAt(t, m, "q").Move; move.State != moveplan.Active {
			t.Fatalf("the move has not waited for the target: %+v", move)
		}
		p.publishIDs("", "q", nil, "3")
		p.AwaitConfirms(time.Second)
		time.Sleep(time.Second)
		if got := p.browsed(m, "healthy"); got != "1 2" {
			t.Errorf("while the move waits, the other target has %q", got)
		}
		f(t, c, p)
		c.Await(time.Minute, "the move has completed", func() bool {
			time.Sleep(time.Second)
			return queuePlacementAt(t, m, "q").Move.State == moveplan.Completed
		})
		time.Sleep(10 * time.Second)
		c.awaitMessages(t, m, "healthy", "1 2")
		c.awaitMessages(t, m, "q", "3")
	})
}

func TestAMoveWaitsForASilentDeadLetterTarget(t *testing.T) {
	withSilentTarget(t, func(t *testing.T, c *Cluster, _ *Script) {
		c.Machines[2].Start()
		time.Sleep(30 * time.Second)
		c.awaitMessages(t, c.Machines[0], "far", "1 2")
	})
}

func TestAMoveNamesTheDeadLetterTargetThatNeverResponds(t *testing.T) {
	withSilentTarget(t, func(t *testing.T, c *Cluster, _ *Script) {
		m := c.Machines[0]
		time.Sleep(time.Minute)
		if move := queuePlacementAt(t, m, "q").Move; move.State != moveplan.Failed || !strings.Contains(move.Failure, "target 'far'") {
			t.Fatalf("the move is %+v", move)
		}
		mustCall(t, m, http.MethodDelete, "/api/queues/%2F/far", "", http.StatusNoContent, nil)
		mustCall(t, m, http.MethodPut, moveRoute("q"), `{"node":"n2","replicas":1}`, http.StatusOK, nil)
	})
}
