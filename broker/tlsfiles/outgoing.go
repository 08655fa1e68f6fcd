package tlsfiles

import (
	"crypto/tls"
	"log/slog"
	"net/http"

	"github.com/warrenmq/warren/internal/certs"
)

// Outgoing provides the TLS configuration for each new connection of a Client, from the files as they are then.
type Outgoing struct {
	certs.Holder
	source *certs.Source[loaded]
}

// Open loads the files. logger gets the results of reloads, and may be nil.
func (c Client) Open(logger *slog.Logger) (*Outgoing, error) {
	lists, err := c.Revocation.Open(logger)
	if err != nil {
		return nil, err
	}
	source, err := certs.Open(certs.Files{Cert: c.Cert, Key: c.Key, CA: c.CA}, logger, func(*loaded) (*loaded, error) { return c.load(lists) })
	if err != nil {
		return nil, err
	}
	return &Outgoing{certs.Holders{source, lists}, source}, nil
}

// Current returns what Client.Load would return for the last valid files. The results are shared, and must not be changed.
func (o *Outgoing) Current() (*tls.Config, *PeerCheck) {
	l := o.source.Current()
	return l.config, l.check
}

// ForHost returns the configuration for one connection. As in RabbitMQ, the server's certificate may have host as its common name.
func (o *Outgoing) ForHost(host string) *tls.Config {
	if host == "" { // crypto/tls refuses to verify a server without a name
		return o.config().Clone()
	}
	return certs.ForHost(o.config(), host)
}

// Transport returns a transport with the settings of base, whose connections are configured as by ForHost.
func (o *Outgoing) Transport(base *http.Transport) http.RoundTripper {
	return &certs.Transport{Base: base, Current: o.config, CommonNames: true}
}

func (o *Outgoing) config() *tls.Config { return o.source.Current().config }
