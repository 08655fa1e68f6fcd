package federation

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/wait"
)

// demandRetryDelay is the pause after the local queue's leader could not be reached.
const demandRetryDelay = time.Second

// queueLink moves messages from an upstream queue to the local queue while the local queue is empty and has a waiting consumer.
type queueLink struct {
	*endpoints
	cfg *Config
}

func (p *Provider) runQueueLink(ctx context.Context, l *Link, h *worker.Handle) error {
	e, err := p.connect(ctx, l, h)
	if err != nil {
		return err
	}
	defer e.close()
	q := &queueLink{endpoints: e, cfg: &p.cfg}
	if err := q.prepareUpstream(ctx); err != nil {
		return err
	}
	// A stream refuses x-priority. That must stay so, because each new consumer would start at the end of the stream.
	consume := wire.BasicConsume{Queue: l.Upstream.Queue, ConsumerTag: l.Upstream.ConsumerTag, Arguments: wire.Table{"x-priority": int64(-1)}}
	from := func(ctx context.Context, prefetch int, noAck bool) (forward.Source, error) {
		consume.NoAck = noAck
		source, err := openDemandSource(ctx, e.upstream, consume, prefetch, q.awaitDemand)
		if err == nil {
			h.Running()
		}
		return source, err
	}
	return e.forward(ctx, from, forward.ToDialed(e.dialLocal, true), q.rewrite)
}

// local returns the definition of the local queue.
func (q *queueLink) local() (definition topology.Queue, err error) {
	q.cfg.View(func(t *topology.Topology) {
		if found := t.Queue(q.link.VHost, q.link.Name); found != nil {
			definition = *found
		} else {
			err = fmt.Errorf("the local queue %q no longer exists", q.link.Name)
		}
	})
	return definition, err
}

// prepareUpstream creates a missing upstream queue with the local queue's settings.
func (q *queueLink) prepareUpstream(ctx context.Context) error {
	if capabilities, _ := q.upstream.ServerProperties()["capabilities"].(wire.Table); capabilities["consumer_priorities"] != true {
		return fmt.Errorf("the upstream %v does not support consumer priorities, which queue federation needs", q.uri)
	}
	local, err := q.local()
	if err != nil {
		return err
	}
	name := q.link.Upstream.Queue
	_, err = forward.Call[*wire.QueueDeclareOk](ctx, q.upstream, &wire.QueueDeclare{Queue: name, Passive: true})
	if amqpclient.HasCode(err, wire.NotFound) {
		_, err = forward.Call[*wire.QueueDeclareOk](ctx, q.upstream, &wire.QueueDeclare{
			Queue: name, Durable: local.Durable, AutoDelete: local.AutoDelete, Arguments: wireTable(local.Arguments),
		})
	}
	if err != nil {
		return fmt.Errorf("declare upstream queue %q: %w", name, err)
	}
	return nil
}

// awaitDemand waits until the local queue wants messages (if want is true) or stops wanting them (if false), or until ctx ends. A queue
// without a reachable leader counts as not wanting messages.
func (q *queueLink) awaitDemand(ctx context.Context, want bool) {
	for ctx.Err() == nil {
		demand := false
		local, err := q.local()
		if err == nil {
			demand, err = q.cfg.AwaitDemand(ctx, local.ID, !want)
		}
		if demand == want {
			return
		}
		if err != nil {
			q.handle.Logger().Debug("cannot check whether the federated queue needs messages", "error", err)
			wait.Sleep(ctx, demandRetryDelay)
		}
	}
}

// rewrite addresses a message to the local queue and records the upstream queue in its x-received-from header.
func (q *queueLink) rewrite(m *forward.Message) error {
	p, err := q.splitProperties(m)
	if err != nil {
		return err
	}
	uri, source := q.uri.String(), q.link.Upstream.Queue
	visits, moved := takeVisits(&p, uri, source)
	if !moved {
		p.SetHeader("x-original-exchange", wire.AppendLongstr(nil, m.Exchange))
		p.SetHeader("x-original-routing-key", wire.AppendLongstr(nil, m.RoutingKey))
	}
	// Rename the CC header. Otherwise the default exchange would route a copy to each queue listed in the header.
	if i := headerIndex(&p, "CC"); i >= 0 {
		p.SetHeader("x-original-cc", p.Headers[i].Value)
		p.DropHeader("CC")
	}
	hop := []wire.Entry{stringEntry("uri", uri), stringEntry("queue", source), boolEntry("redelivered", m.Redelivered), longEntry("visit-count", visits+1)}
	if err := forward.PrependTable(&p, topology.ReceivedFrom, hop); err != nil {
		return err
	}
	m.Exchange, m.RoutingKey = "", q.link.Name
	m.Properties, err = p.Join(nil)
	return err
}

// takeVisits removes the given upstream queue's entry from x-received-from and returns the entry's visit-count. The caller then adds an
// updated entry, so repeated visits do not grow the header. moved reports whether any federation link has moved the message before.
func takeVisits(p *wire.PropertyPieces, uri, queue string) (visits int64, moved bool) {
	i := headerIndex(p, topology.ReceivedFrom)
	if i < 0 {
		return 0, false
	}
	hops, err := wire.SplitArray(p.Headers[i].Value)
	if err != nil {
		return 0, false // links always write an array, so this header came from a publisher
	}
	hops = slices.DeleteFunc(hops, func(encoded []byte) bool {
		value, _ := wire.ParseValue(encoded)
		hop, _ := value.(wire.Table)
		if hop["uri"] != uri || hop["queue"] != queue {
			return false
		}
		visits, _ = topology.Integer(hop["visit-count"])
		return true
	})
	p.SetHeader(topology.ReceivedFrom, wire.JoinArray(nil, hops))
	return visits, true
}

func headerIndex(p *wire.PropertyPieces, key string) int {
	return slices.IndexFunc(p.Headers, func(e wire.Entry) bool { return e.Key == key })
}

func longEntry(key string, value int64) wire.Entry {
	return wire.Entry{Key: key, Value: binary.BigEndian.AppendUint64([]byte{'l'}, uint64(value))}
}
