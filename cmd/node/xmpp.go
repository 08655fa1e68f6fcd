package node

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/xmpp"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/node/internal/gateway"
)

// XMPP configures the XMPP gateway. The gateway is disabled if Server is empty.
type XMPP struct {
	xmpp.Config
	UseTLS     bool
	TLS        tlsfiles.Client
	ServerName string // name expected in the server's certificate; defaults to the host of Server
}

// openTLS returns the function that provides the configuration for each connection.
func (x *XMPP) openTLS(o outgoing) (func() (*tls.Config, error), error) {
	files := x.TLS
	files.Wildcards = true // as XMPP clients do
	secure, err := o.open("xmpp", files)
	if err != nil {
		return nil, err
	}
	return func() (*tls.Config, error) {
		host, _, err := net.SplitHostPort(x.Server)
		return secure.ForHost(cmp.Or(x.ServerName, host)), err
	}, nil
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
		errs = append(errs, c.invalid("xmpp-max-stanza-size", "%d is out of range; use %d to %d bytes",
			x.MaxStanzaSize, xmpp.MinStanzaSize, xmpp.LargestStanzaSize))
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

func (b *builder) startXMPP(p *parts, broker *core.Broker) (err error) {
	x := &b.cfg.XMPP
	if err := b.cfg.checkXMPP(); err != nil || x.Server == "" {
		return err
	}
	host := xmpp.Host{Broker: broker, Cluster: b.xmppCluster(), Dial: b.cfg.World.Dial, Identify: b.logins.Identify}
	if x.UseTLS {
		if host.TLS, err = x.openTLS(b.outgoing()); err != nil {
			return err
		}
	}
	p.start("XMPP gateway", xmpp.New(x.Config, host).Run)
	return nil
}

func (b *builder) xmppCluster() gateway.Cluster {
	return gateway.Cluster{
		Enabled: b.cfg.XMPP.Server != "", View: b.view, Meta: b.cluster.Meta, Conns: b.conns, Flags: b.cluster.Flags, Ineligible: b.ineligible,
		Paused: b.pauser.Reason,
	}
}
