package node

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/stream"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/view"
)

// streamGossip keeps the stream address of a running node whose gossip port is blocked.
type streamGossip struct {
	*membership.Membership
	view *view.View
}

func (g streamGossip) Members() []membership.Member { return g.view.Members() }

// StreamProtocol configures RabbitMQ's stream protocol.
type StreamProtocol struct {
	Listeners
	Settings stream.Config // zero: stream.DefaultConfig

	// The addresses that the node advertises. Without a host, the node uses the address that a client connected to. Without a
	// port, it uses the listener's. The TLS host defaults to the plain host.
	AdvertisedHost, AdvertisedTLSHost string
	AdvertisedPort, AdvertisedTLSPort uint16
}

// hostName matches a DNS name. Docker also allows underscores.
var hostName = regexp.MustCompile(`^[\w.-]{0,240}$`)

func (s *StreamProtocol) validate() error {
	return errors.Join(s.Settings.Validate(), checkHost("stream.advertised_host", s.AdvertisedHost), checkHost("stream.advertised_tls_host", s.AdvertisedTLSHost))
}

func checkHost(key, host string) error {
	ip, err := netip.ParseAddr(host)
	if (err == nil && !ip.IsUnspecified()) || (err != nil && hostName.MatchString(host)) {
		return nil
	}
	return fmt.Errorf("%s = %q is invalid; use a host name or an IP address that clients can reach, without a port", key, host)
}

// startStreamProtocol creates the front end of the stream protocol, and returns its connection handler.
func (b *builder) startStreamProtocol(clients *core.Broker) (listener.Handler, error) {
	s := &b.cfg.Protocols.Stream
	addresses := &endpoints.StreamAddresses{
		Name: b.cfg.Name, Gossip: streamGossip{b.cluster.Members, b.view},
		Plain: endpoints.Address{Host: s.AdvertisedHost, Port: int(s.AdvertisedPort)},
		TLS:   endpoints.Address{Host: s.AdvertisedTLSHost, Port: int(s.AdvertisedTLSPort)},
	}
	b.endpoints.AdvertiseStreams(addresses)
	settings := validOr(s.Settings, stream.DefaultConfig())
	settings.Product, settings.Version, settings.ClusterName = b.cfg.Product, b.cfg.ProductVersion, b.cfg.ClusterName
	server, err := stream.New(clients, settings, addresses.Advertise)
	if err != nil {
		return nil, err
	}
	b.cluster.Meta.Watch(server.DefinitionsChanged)
	return server.Serve, nil
}
