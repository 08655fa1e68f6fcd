package amqp091_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func TestTopologyChangesAreReported(t *testing.T) {
	var told []string
	_, c := open(t, func(cfg *amqptest.Config) {
		cfg.Changed = func(i *core.Info, c topology.Change) { // called before the response is sent
			name := ""
			switch {
			case c.Binding != nil:
				name = c.Binding.Source + ">" + c.Binding.Destination
			case c.Exchange != nil:
				name = c.Exchange.Name
			default:
				name = c.Queue.Name
			}
			told = append(told, fmt.Sprint(i.User, " ", c.Kind, " ", name))
		}
	})
	for range 2 { // the second pass changes nothing
		c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true})
		c.Declare(1, &wire.QueueDeclare{Queue: "transient"})
		c.Declare(1, &wire.QueueDeclare{Queue: "mine", Durable: true, Exclusive: true})
		for _, x := range []wire.ExchangeDeclare{{Exchange: "x", Type: "fanout", Durable: true}, {Exchange: "y", Type: "fanout", AutoDelete: true}} {
			c.Send(1, &x)
			amqptest.Expect[*wire.ExchangeDeclareOk](c, 1)
		}
		for _, queue := range []string{"q", "transient", "mine"} {
			c.Send(1, &wire.QueueBind{Queue: queue, Exchange: "x"})
			amqptest.Expect[*wire.QueueBindOk](c, 1)
		}
	}
	own := c.Declare(1, &wire.QueueDeclare{Exclusive: true}).Queue // exclusive queues are not reported
	c.Send(1, &wire.QueueBind{Queue: own, Exchange: "x"})
	amqptest.Expect[*wire.QueueBindOk](c, 1)
	c.Send(1, &wire.QueueDelete{Queue: own})
	amqptest.Expect[*wire.QueueDeleteOk](c, 1)
	for range 2 { // the second pass has nothing to delete
		c.Send(1, &wire.QueueUnbind{Queue: "q", Exchange: "x"})
		amqptest.Expect[*wire.QueueUnbindOk](c, 1)
		for _, queue := range []string{"q", "transient", "mine"} {
			c.Send(1, &wire.QueueDelete{Queue: queue})
			amqptest.Expect[*wire.QueueDeleteOk](c, 1)
		}
		for _, exchange := range []string{"x", "y"} {
			c.Send(1, &wire.ExchangeDelete{Exchange: exchange})
			amqptest.Expect[*wire.ExchangeDeleteOk](c, 1)
		}
	}
	var want []string
	for _, kind := range []struct {
		of    topology.ChangeKind
		names []string
	}{
		{topology.QueueAdded, []string{"q", "transient", "mine"}}, {topology.ExchangeAdded, []string{"x", "y"}}, {topology.BindingAdded, []string{"x>q", "x>transient", "x>mine"}},
		{topology.BindingRemoved, []string{"x>q"}}, {topology.QueueRemoved, []string{"q", "transient", "mine"}}, {topology.ExchangeRemoved, []string{"x", "y"}},
	} {
		for _, name := range kind.names {
			want = append(want, fmt.Sprint("guest ", kind.of, " ", name))
		}
	}
	if !slices.Equal(told, want) {
		t.Errorf("reported %q, want %q", told, want)
	}
}
