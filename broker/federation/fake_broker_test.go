package federation

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// fakeBroker serves declarations from a real topology, and carries no messages.
type fakeBroker struct {
	cluster string

	mu sync.Mutex
	definitions
	// intercept runs before each request is applied. An error rejects the request; io.EOF drops the connection.
	intercept func(wire.Method) error
}

func (b *fakeBroker) view(read func(*topology.Topology)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	read(b.Topology)
}

// DialContext treats all hosts as nodes of this broker, except for "elsewhere" and "unreachable".
func (b *fakeBroker) DialContext(_ context.Context, _, address string) (net.Conn, error) {
	switch address {
	case "elsewhere:5672":
		b = &fakeBroker{cluster: "elsewhere"}
	case "unreachable:5672":
		return nil, errors.New("connection refused")
	}
	client, server := net.Pipe()
	go b.serve(server)
	return client, nil
}

func (b *fakeBroker) DialLocal(ctx context.Context, _ amqpclient.LocalRequest) (net.Conn, error) {
	return b.DialContext(ctx, "", "")
}

func (b *fakeBroker) serve(conn net.Conn) {
	defer conn.Close()
	if _, err := io.ReadFull(conn, make([]byte, len(wire.ProtocolHeader))); err != nil {
		return
	}
	frames := wire.NewReader(conn, 1<<20)
	var reply wire.Method = &wire.ConnectionStart{VersionMinor: 9, Mechanisms: "PLAIN", ServerProperties: wire.Table{"cluster_name": b.cluster}}
	var channel uint16
	for {
		if reply != nil {
			if _, err := conn.Write(wire.AppendMethodFrame(nil, channel, reply)); err != nil {
				return
			}
		}
		f, err := frames.ReadFrame()
		if err == nil && f.Type == wire.FrameHeartbeat {
			_, err = conn.Write(wire.AppendHeartbeat(nil))
		}
		if err != nil {
			return
		}
		if reply, channel = nil, f.Channel; f.Type != wire.FrameMethod {
			continue
		}
		request, err := wire.ParseMethod(f.Payload)
		if err == nil {
			reply, err = b.respond(request)
		}
		refusal, isAMQP := errors.AsType[*amqpclient.Error](err)
		switch {
		case isAMQP:
			reply, channel = &wire.ConnectionClose{ReplyCode: refusal.Code}, 0
		case errors.Is(err, topology.ErrNotFound):
			reply = &wire.ChannelClose{ReplyCode: wire.NotFound, ReplyText: err.Error()}
		case errors.Is(err, topology.ErrPreconditionFailed):
			reply = &wire.ChannelClose{ReplyCode: wire.PreconditionFailed, ReplyText: err.Error()}
		case err != nil:
			return
		}
	}
}

func (b *fakeBroker) respond(request wire.Method) (wire.Method, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.intercept != nil {
		if err := b.intercept(request); err != nil {
			return nil, err
		}
	}
	apply := func(c topology.Command, reply wire.Method, noWait bool) (wire.Method, error) {
		if _, err := b.Apply(c); err != nil || noWait {
			return nil, err
		}
		return reply, nil
	}
	binding := func(m *wire.ExchangeBind) topology.Binding {
		return topology.Binding{VHost: "/", Source: m.Source, Destination: m.Destination, ToExchange: true, RoutingKey: m.RoutingKey, Arguments: m.Arguments}
	}
	switch m := request.(type) {
	case *wire.ConnectionStartOk:
		return &wire.ConnectionTune{}, nil
	case *wire.ConnectionOpen:
		return &wire.ConnectionOpenOk{}, nil
	case *wire.ConnectionClose:
		return &wire.ConnectionCloseOk{}, nil
	case *wire.ChannelOpen:
		return &wire.ChannelOpenOk{}, nil
	case *wire.ChannelClose:
		return &wire.ChannelCloseOk{}, nil
	case *wire.ConfirmSelect:
		return &wire.ConfirmSelectOk{}, nil
	case *wire.BasicQos:
		return &wire.BasicQosOk{}, nil
	case *wire.BasicConsume:
		return &wire.BasicConsumeOk{ConsumerTag: m.ConsumerTag}, nil
	case *wire.BasicCancel:
		return &wire.BasicCancelOk{ConsumerTag: m.ConsumerTag}, nil
	case *wire.ExchangeDeclare:
		if m.Passive {
			_, err := b.FindExchange("/", m.Exchange)
			return &wire.ExchangeDeclareOk{}, err
		}
		return apply(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: m.Exchange, Type: m.Type, Durable: m.Durable,
			AutoDelete: m.AutoDelete, Internal: m.Internal, Arguments: m.Arguments}}, &wire.ExchangeDeclareOk{}, false)
	case *wire.ExchangeDelete:
		return apply(topology.DeleteExchange{VHost: "/", Name: m.Exchange}, &wire.ExchangeDeleteOk{}, false)
	case *wire.ExchangeBind:
		return apply(topology.Bind{Binding: binding(m)}, &wire.ExchangeBindOk{}, m.NoWait)
	case *wire.ExchangeUnbind:
		return apply(topology.Unbind{Binding: binding((*wire.ExchangeBind)(m))}, &wire.ExchangeUnbindOk{}, m.NoWait)
	case *wire.QueueDeclare:
		if m.Passive {
			_, err := b.FindQueue("/", m.Queue, "")
			return &wire.QueueDeclareOk{}, err
		}
		return apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: m.Queue, Durable: true, Group: 1, Arguments: m.Arguments}}, &wire.QueueDeclareOk{}, false)
	case *wire.QueueBind:
		return apply(topology.Bind{Binding: topology.Binding{VHost: "/", Source: m.Exchange, Destination: m.Queue}}, &wire.QueueBindOk{}, false)
	case *wire.QueueDelete:
		return apply(topology.DeleteQueue{VHost: "/", Name: m.Queue}, &wire.QueueDeleteOk{}, false)
	}
	return nil, nil
}
