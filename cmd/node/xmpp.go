package node

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/protocol/xmpp"
	"github.com/warrenmq/warren/broker/tlsfiles"
)

// flagXMPPConnected is announced to peers together with the resource alarms. It means that the node's XMPP gateway is connected.
const flagXMPPConnected uint32 = 1 << 28

// XMPP holds the settings of the XMPP gateway, which is off while Server is empty.
type XMPP struct {
	xmpp.Config
	UseTLS     bool
	TLS        tlsfiles.Client
	ServerName string // that the server's certificate must have; "": the host of Server
}

func (x *XMPP) tlsConfig() (*tls.Config, error) {
	cfg, err := x.TLS.Config()
	if err != nil {
		return nil, err
	}
	cfg.ServerName = x.ServerName
	if cfg.ServerName == "" {
		cfg.ServerName, _, err = net.SplitHostPort(x.Server)
	}
	return cfg, err
}

func (c *Config) checkXMPP() error {
	x := &c.XMPP
	if x.Server == "" {
		return nil
	}
	var errs []error
	if host, _, err := net.SplitHostPort(x.Server); err != nil || host == "" {
		errs = append(errs, c.invalid("xmpp-server", "%q is not a valid address; use host:port, such as localhost:5347", x.Server))
	}
	for _, s := range [][2]string{{"xmpp.domain", x.Domain}, {"xmpp.secret", x.Secret}, {"xmpp.user", x.User}, {"xmpp.vhost", x.VHost}} {
		if s[1] == "" {
			errs = append(errs, c.invalid("xmpp-server", "the XMPP gateway also needs %s or --%s", s[0], strings.ReplaceAll(s[0], ".", "-")))
		}
	}
	if len(x.Senders)+len(x.Commanders) == 0 {
		errs = append(errs, c.invalid("xmpp-server", "the XMPP gateway would refuse everyone; set xmpp.allow_senders, for example to *@example.org"))
	}
	if x.MaxStanzaSize < xmpp.MinStanzaSize || x.MaxStanzaSize > xmpp.LargestStanzaSize {
		errs = append(errs, c.invalid("xmpp-max-stanza-size", "%d is out of range; use %d to %d bytes", x.MaxStanzaSize, xmpp.MinStanzaSize, xmpp.LargestStanzaSize))
	}
	if x.MaxOnline < 1 {
		errs = append(errs, c.invalid("xmpp-max-online-subscribers", "%d is below the minimum of 1", x.MaxOnline))
	}
	if !x.UseTLS && (x.TLS != tlsfiles.Client{} || x.ServerName != "") {
		errs = append(errs, c.invalid("xmpp-server", "xmpp.ssl_options are set but TLS is off; set xmpp.use_ssl to true, or remove them"))
	} else if x.UseTLS {
		if _, err := x.TLS.Config(); err != nil {
			errs = append(errs, c.invalid("xmpp-tls", "cannot set up TLS: %w", err))
		}
	}
	return errors.Join(errs...)
}

func (n *Node) startXMPP(p *parts, broker *core.Broker) error {
	x := &n.cfg.XMPP
	if err := n.cfg.checkXMPP(); err != nil || x.Server == "" {
		return err
	}
	host := xmpp.Host{
		Broker: broker, Cluster: xmppCluster{n}, Dial: n.cfg.World.Dial,
		Identify: func(ctx context.Context, user string, peer net.Addr) (*auth.Identity, error) {
			leasedLogins{n.checker, n}.awaitLease(ctx)
			return n.checker.LoginConfigured(ctx, user, peer)
		},
	}
	if x.UseTLS {
		host.TLS = x.tlsConfig
	}
	p.start("XMPP gateway", xmpp.New(x.Config, host).Run)
	return nil
}

// xmppCluster implements xmpp.Cluster. Nodes are ranked by ServerID.
type xmppCluster struct{ n *Node }

func (c xmppCluster) Standing() xmpp.Standing {
	n := c.n
	s := xmpp.Standing{Eligible: !n.ineligible.is(maintenance | shuttingDown), Majority: n.meta.Leader() != ""}
	for _, m := range n.members.Members() {
		if m.ID == n.self.Node || !m.Alive || !n.conns.Up(m.ID) {
			continue
		}
		precedes, connected := m.ID < n.self.Node, n.disk.peerHas(m.ID, flagXMPPConnected)
		if precedes {
			s.Rank++
		}
		s.PeerConnected, s.Outranked = s.PeerConnected || connected, s.Outranked || (connected && precedes)
	}
	return s
}

func (c xmppCluster) Announce(connected bool) {
	c.n.xmppConnected.Store(connected)
	c.n.announce(nil)
}

func (n *Node) addXMPPMetrics(f *metrics.Families) {
	if n.cfg.XMPP.Server == "" {
		return
	}
	connected := 0.0
	if n.xmppConnected.Load() {
		connected = 1
	}
	f.Gauge("warren_xmpp_connected", "1 while this node's XMPP gateway is connected to the XMPP server.", connected)
}
