package relay

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/outbox"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// Tail reads copies of the messages that clients publish to an exchange. The broker puts the copies in an exclusive queue, which has a size
// limit and no binding.
type Tail struct {
	Reading
	Exchange string
	Filter   *Filter
	Started  func()             // called once the broker makes copies
	Dropped  func(count uint64) // called when the broker has dropped copies, which may not have matched the filter

	counts  map[uint64]uint64 // the last TailRecord.Count of each source
	written int
}

// Run writes the copies to the output.
func (t *Tail) Run(ctx context.Context, ch *amqpclient.Channel) error {
	q, err := amqpclient.Call[*wire.QueueDeclareOk](ctx, ch, &wire.QueueDeclare{Exclusive: true, Arguments: wire.Table{topology.TailArgument: t.Exchange}})
	if err != nil {
		return err
	}
	if err := ch.Do(ctx, &wire.BasicQos{PrefetchCount: maxPrefetch}); err != nil {
		return err
	}
	source, err := ch.Consume(ctx, wire.BasicConsume{Queue: q.Queue})
	if err != nil {
		return err
	}
	t.Started()
	err = t.follow(ctx, ch, source)
	if errors.Is(err, errIdle) {
		return nil
	}
	return err
}

func (t *Tail) follow(ctx context.Context, ch *amqpclient.Channel, source *amqpclient.Consumer) error {
	t.counts = make(map[uint64]uint64)
	out := newOutput(t.Out)
	for lastWrite := time.Now(); ; {
		var timeout time.Duration
		if t.Idle > 0 { // progress reports and filtered copies do not restart the timeout
			timeout = max(t.Idle-time.Since(lastWrite), time.Nanosecond)
		}
		batch, err := receive(ctx, source, timeout)
		if err != nil {
			return err
		}
		before := t.written
		for _, d := range batch {
			if err := t.show(ctx, out, d.Body); err != nil || (t.Count > 0 && t.written == t.Count) {
				return err
			}
		}
		if t.written > before {
			lastWrite = time.Now()
		} else if t.Idle > 0 && time.Since(lastWrite) >= t.Idle {
			return errIdle
		}
		if err := ch.Ack(batch[len(batch)-1].Tag, true); err != nil {
			return err
		}
		ch.Conn().StartFlush()
	}
}

// show handles one record from the tail queue.
func (t *Tail) show(ctx context.Context, out *output, record []byte) error {
	r, err := outbox.ParseTailRecord(record)
	if err != nil {
		return err
	}
	isCopy, expected := len(r.Properties) > 0, t.counts[r.Source]
	if isCopy {
		expected++
	}
	if r.Count > expected {
		t.Dropped(r.Count - expected)
	}
	t.counts[r.Source] = r.Count
	m := amqpclient.Message{Exchange: t.Exchange, RoutingKey: r.RoutingKey, Properties: r.Properties, Body: r.Body}
	if !isCopy || !t.Filter.Matches(m) {
		return nil
	}
	m.RoutingKey = wire.Shorten(m.RoutingKey) // as in a delivery; a header has the whole key
	b, err := t.Format(amqpclient.Delivery{Message: m})
	if err != nil {
		return OutputError{err}
	}
	t.written++
	return out.write(ctx, b)
}

// Filter selects messages as a binding would. It routes them through a private routing table, so it matches exactly as the broker does.
type Filter struct{ table *routing.Table }

// filterName is the name of the virtual host and the queue in a Filter's table.
const filterName = "filter"

// NewFilter returns a filter that matches key as a topic exchange does, and arguments as a headers exchange does. A message must match both.
func NewFilter(key string, arguments wire.Table) (*Filter, error) {
	definitions, table := topology.New(), routing.NewTable(routing.Config{})
	for _, command := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: filterName}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: filterName, Name: filterName}},
		topology.Bind{Binding: topology.Binding{VHost: filterName, Source: "amq.topic", Destination: "amq.headers", ToExchange: true, RoutingKey: key}},
		topology.Bind{Binding: topology.Binding{VHost: filterName, Source: "amq.headers", Destination: filterName, Arguments: arguments}},
	} {
		result, err := definitions.Apply(command)
		if err != nil {
			return nil, err
		}
		table.Apply(result.Changes)
	}
	return &Filter{table}, nil
}

// Matches reports whether the filter selects m.
func (f *Filter) Matches(m amqpclient.Message) bool {
	view := message.Of(&queue.Message{Properties: m.Properties})
	cc, _, _ := view.RoutingKeys("CC") // the broker has already refused messages with an invalid CC header
	return len(f.table.Route(filterName, "amq.topic", m.RoutingKey, cc, &view).Queues) > 0
}
