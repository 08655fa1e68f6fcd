package protocol_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/protocol/xmpp"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	mc "github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/stompclient"
)

// A subscriber connects and subscribes to a topic. It acknowledges nothing.
type subscriber func(r *rig, topic string) *peer

func amqp091Subscriber(r *rig, topic string) *peer {
	p := r.dial("amqp091")
	c := amqp091Channel(r, p)
	c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true})
	c.Send(1, &wire.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: topic})
	amqptest.Expect[*wire.QueueBindOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	p.refresh = func() { c.Send(0, &wire.ConnectionUpdateSecret{NewSecret: "token"}) }
	return p.listen()
}

func amqp091Channel(r *rig, p *peer) *amqptest.Client {
	c := amqptest.NewClient(r.t, p)
	c.Login(amqptest.DefaultStartOk())
	c.OpenVHost("/")
	c.Channel(1)
	return c
}

func stompClient(p *peer) *stompclient.Client {
	c := stompclient.New(p)
	must(c.Connect("login:guest", "passcode:guest"))
	return c
}

func stompSubscriber(prefix string, headers ...string) subscriber {
	return func(r *rig, topic string) *peer {
		p := r.dial("stomp")
		c := stompClient(p)
		must(0, c.Send("SUBSCRIBE", nil, append([]string{"id:1", "destination:" + prefix + topic, "ack:client", "receipt:r"}, headers...)...))
		must(c.Expect("RECEIPT"))
		return p.listen()
	}
}

func amqp10Subscriber(source func(topic string) *wire10.Source) subscriber {
	return func(r *rig, topic string) *peer {
		p := r.dial("amqp10")
		j := amqp10test.New(r.t, p).ConnectJMS("client")
		j.AttachManagement(1, 2)
		if refusal := j.Consume(0, "sub", source(topic)); refusal != "" {
			r.t.Fatalf("the subscription was refused with %s", refusal)
		}
		j.Credit(0, 0, 100)
		p.refresh = func() {
			j.Credit(2, 0, 1)
			t := j.Transfer(1)
			t.Settled = true
			j.Send(0, t, amqp10test.ManagementRequest("PUT", "/auth/tokens", []byte("token")))
		}
		return p.listen()
	}
}

func jmsSubscriber(durable bool, capabilities ...wire10.Symbol) subscriber {
	return amqp10Subscriber(func(topic string) *wire10.Source {
		source := amqp10test.JMSSource(topic, "", append([]wire10.Symbol{"topic"}, capabilities...)...)
		if durable {
			amqp10test.Durable(source)
		}
		return source
	})
}

func addressSubscriber(prefix string) subscriber {
	return amqp10Subscriber(func(topic string) *wire10.Source { return &wire10.Source{Address: wire10.Some(prefix + topic)} })
}

var mqttToken = packet.Properties{}.AppendString(packet.AuthenticationMethod, "OAUTH2-JWT").AppendString(packet.AuthenticationData, "token")

func mqttClient(r *rig, p *peer, connect packet.Connect) *mc.Client {
	c := mc.New(p, packet.V5)
	if r.useTokens {
		connect.Properties = append(connect.Properties, mqttToken...)
	}
	must(c.Connect(connect))
	return c
}

func mqttSubscriber(connect packet.Connect, prefix string, qos packet.Options) subscriber {
	return func(r *rig, topic string) *peer {
		p := r.dial("mqtt")
		c := mqttClient(r, p, connect)
		must(0, c.Send(mc.Subscribe(prefix+topic, qos)))
		p.refresh = func() {
			must(0, c.Send(&packet.Control{Type: packet.AUTH, Reason: packet.Reauthenticate, Properties: mqttToken}))
		}
		return p.listen()
	}
}

// soleNode implements xmpp.Cluster.
type soleNode struct{}

func (soleNode) Standing() xmpp.Standing { return xmpp.Standing{Eligible: true, Majority: true} }
func (soleNode) Announce(bool)           {}

// xmppSubscriber starts a gateway, and acts as its XMPP server.
func xmppSubscriber(r *rig, topic string) *peer {
	server := must(r.network.Listen("xmpp:1"))
	defer server.Close()
	cfg := xmpp.Config{
		Server: "xmpp:1", Domain: "gw", Secret: "secret", VHost: "/", User: "guest", MaxStanzaSize: xmpp.MinStanzaSize, MaxOnline: 1,
		Senders: xmpp.AllowList{"*@example.org"},
	}
	host := xmpp.Host{Broker: r.broker, Cluster: soleNode{}, Identify: r.users.LoginConfigured}
	host.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return r.network.Dialer("gateway")(ctx, address)
	}
	stop := coretest.Go(r.t, xmpp.New(cfg, host).Run)
	r.t.Cleanup(stop)
	p := &peer{Conn: must(server.Accept()), stop: stop}
	in := stanza.NewReader(p, cfg.MaxStanzaSize)
	must(in.ReadHeader())
	must(fmt.Fprintf(p, `<stream:stream xmlns='%s' xmlns:stream='%s' id='id'>`, stanza.NSComponent, stanza.NSStream))
	must(in.Next())
	must(io.WriteString(p, "<handshake/>"))
	go func() {
		defer p.Close()
		for e, err := in.Next(); err == nil; e, err = in.Next() {
			if e.Child("urn:xmpp:ping", "ping") != nil {
				p.Write(e.Append(nil))
			}
		}
	}()
	must(fmt.Fprintf(p, `<presence type='subscribed' from='a@example.org' to='amq.topic@gw/%s'/>`, topic))
	must(io.WriteString(p, `<presence from='a@example.org/pc' to='amq.topic@gw'/>`))
	synctest.Wait()
	return p
}
