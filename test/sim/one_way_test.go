//go:build system

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cmd/node"
)

// A worker that waits for a confirm acknowledges nothing, so its messages must move although its node still reaches their leader.
func TestANodeThatAcceptsNoConnectionsReleasesItsConsumersMessages(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		waitingOn(t, c.Machines[2]).amqp091("blocked worker", &wire.BasicConsume{Queue: "q"})
		c.Publisher("p", c.Machines[0]).PublishTo("q", "job")
		time.Sleep(time.Second)
		got := make(chan string, 1)
		healthy, err := c.Dial("healthy", c.Machines[0], events{deliver: func(_ *Client, _ *wire.BasicDeliver, body string) { got <- body }})
		if err != nil {
			t.Fatal(err)
		}
		defer healthy.Abort()
		if err := healthy.CallAll(&wire.BasicConsume{Queue: "q", NoAck: true}); err != nil {
			t.Fatal(err)
		}
		defer c.block(c.linksTo(2), memconn.Rule{Port: peerPortNumber})()
		c.Await(12*time.Second, "the healthy worker gets the job", func() bool { return len(got) == 1 })
	})
}

func TestANewLeaderTreatsANodeThatCannotConnectAsSilent(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 2)
		waitingOn(t, c.Machines[2]).amqp091("worker", &wire.BasicConsume{Queue: "q"})
		time.Sleep(5 * time.Second)
		defer c.block(c.linksFrom(2), memconn.Rule{Port: peerPortNumber, Refuse: true})()
		time.Sleep(15 * time.Second)
		if log := c.log.String(); !strings.Contains(log, "waited=1.") || strings.Contains(log, "waited=5") {
			t.Error("the new leader must wait only for the end of the node's delivery lease")
		}
	})
}

func TestClientsOfAPausedNodeThatCannotConnectRedeclareTheirQueuesElsewhere(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declare := &wire.QueueDeclare{Queue: "owned", Exclusive: true}
		paused := waitingOn(t, c.Machines[2])
		paused.amqp091("owner", declare)
		defer c.block(c.linksFrom(2), memconn.Rule{Port: peerPortNumber})()
		time.Sleep(17 * time.Second)
		paused.wantClosed("CONNECTION_FORCED")
		waitingOn(t, c.Machines[0]).amqp091("owner", declare)
	}, withPauseMinority)
}

// A node of an older release is like one without the setting.
func TestANodeWithoutPauseMinorityKeepsItsQueuesWhileItCannotConnect(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		kept := waitingOn(t, c.Machines[2])
		kept.amqp091("owner", &wire.QueueDeclare{Queue: "owned", Exclusive: true})
		defer c.block(c.linksFrom(2), memconn.Rule{Port: peerPortNumber})()
		time.Sleep(30 * time.Second)
		kept.wantOpen()
	}, func(c *Cluster) {
		c.configure = func(cfg *node.Config) { cfg.PauseMinority = cfg.Name != c.Machines[2].Name }
	})
}
