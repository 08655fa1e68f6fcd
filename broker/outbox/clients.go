package outbox

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/management"
)

// ClientEvents implements core.Events by publishing events about a node's clients.
type ClientEvents struct {
	events.Publisher
	Node string
}

// Login implements core.Events. The event omits the reason for a failed login, because the reason may quote an external authentication
// backend. The reason appears only in the log.
func (e ClientEvents) Login(i *core.Info, a auth.Attempt, err error) {
	c := management.DescribeConnection(e.Node, i, 0, nil)
	f := events.Fields{
		"name": i.User, "connection_name": i.Name, "connection_type": c.Type, "auth_mechanism": a.Mechanism, "protocol": protocolTerm(c.Protocol),
		"host": addressTerm(c.Host), "peer_host": addressTerm(c.PeerHost), "peer_port": c.PeerPort, "ssl": c.SSL,
	}
	if err == nil {
		e.Publish("user.authentication.success", f)
		return
	}
	if refusal, ok := errors.AsType[*auth.Error](err); ok {
		f["name"] = refusal.User
	}
	f["error"] = "login refused; the node's log has the reason"
	e.Publish("user.authentication.failure", f)
}

// ConnectionOpened implements core.Events.
func (e ClientEvents) ConnectionOpened(i *core.Info) {
	c, f := management.DescribeConnection(e.Node, i, 0, nil), e.connection(i)
	f["type"], f["protocol"], f["auth_mechanism"], f["connected_at"] = c.Type, protocolTerm(c.Protocol), c.AuthMechanism, c.ConnectedAt
	f["user"], f[events.ActorField], f["vhost"] = i.User, i.User, i.VHost
	f["host"], f["port"], f["peer_host"], f["peer_port"] = addressTerm(c.Host), c.Port, addressTerm(c.PeerHost), c.PeerPort
	f["channel_max"], f["frame_max"], f["timeout"], f["ssl"] = c.ChannelMax, c.FrameMax, c.Timeout, c.SSL
	for name, value := range map[string]*string{
		"ssl_protocol": c.SSLProtocol, "ssl_key_exchange": c.SSLKeyExchange, "ssl_cipher": c.SSLCipher, "ssl_hash": c.SSLHash,
		"peer_cert_subject": c.PeerCertSubject, "peer_cert_issuer": c.PeerCertIssuer, "peer_cert_validity": c.PeerCertValidity,
	} {
		f[name] = ""
		if value != nil {
			f[name] = *value
		}
	}
	if i.ContainerID != "" {
		f["container_id"] = i.ContainerID
	}
	e.Publish("connection.created", f)
}

// ConnectionClosed implements core.Events.
func (e ClientEvents) ConnectionClosed(i *core.Info) { e.Publish("connection.closed", e.connection(i)) }

func (e ClientEvents) connection(i *core.Info) events.Fields {
	f := events.Fields{"pid": events.PID(i.ID), "name": i.Name, "node": e.Node, "client_properties": events.Table(i.ClientProperties)}
	if name := i.ClientName(); name != "" {
		f["user_provided_name"] = name
	}
	return f
}

// ChannelOpened implements core.Events.
func (e ClientEvents) ChannelOpened(i *core.Info, channel uint16) {
	listed := core.ChannelInfo{Connection: i, Number: channel}
	e.Publish("channel.created", events.Fields{
		"pid": channelPID(i, channel), "connection": events.PID(i.ID), "name": listed.Name(), "number": int(channel),
		"user": i.User, "vhost": i.VHost, events.ActorField: i.User,
	})
}

// ChannelClosed implements core.Events.
func (e ClientEvents) ChannelClosed(i *core.Info, channel uint16, consumers int) {
	e.Publish("channel.closed", events.Fields{"pid": channelPID(i, channel), "consumer_count": consumers, events.ActorField: i.User})
}

// ConsumerAdded implements core.Events.
func (e ClientEvents) ConsumerAdded(i *core.Info, channel uint16, k *core.Subscriber) {
	f := consumerFields(i, channel, k)
	f["exclusive"], f["ack_required"], f["prefetch_count"], f["arguments"] = k.Exclusive, !k.NoAck, k.Prefetch, events.Table(k.Arguments)
	e.Publish("consumer.created", f)
}

// ConsumerRemoved implements core.Events.
func (e ClientEvents) ConsumerRemoved(i *core.Info, channel uint16, k *core.Subscriber) {
	e.Publish("consumer.deleted", consumerFields(i, channel, k))
}

func consumerFields(i *core.Info, channel uint16, k *core.Subscriber) events.Fields {
	return events.Fields{"consumer_tag": k.Tag, "channel": channelPID(i, channel), "queue": k.Queue.Name, "vhost": i.VHost, events.ActorField: i.User}
}

// channelPID returns a channel's Erlang-style process ID. If the protocol has no channels, it returns the connection's process ID.
func channelPID(i *core.Info, channel uint16) string {
	if channel == 0 {
		return events.PID(i.ID)
	}
	return events.PID(fmt.Sprintf("%s.%d", i.ID, channel))
}

func protocolTerm(protocol string) string {
	switch protocol {
	case "AMQP 0-9-1":
		return "{0,9,1}"
	case "AMQP 1-0":
		return "{1,0}"
	}
	return protocol
}

// addressTerm formats an IP address as an Erlang tuple, for compatibility with RabbitMQ's events.
func addressTerm(host string) string {
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	b := addr.Unmap().AsSlice()
	if len(b) == 4 {
		return fmt.Sprintf("{%d,%d,%d,%d}", b[0], b[1], b[2], b[3])
	}
	var groups []string
	for i := 0; i < len(b); i += 2 {
		groups = append(groups, fmt.Sprint(int(b[i])<<8|int(b[i+1])))
	}
	return "{" + strings.Join(groups, ",") + "}"
}
