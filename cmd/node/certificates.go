package node

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/node/internal/health"
	"github.com/warrenmq/warren/internal/certs"
)

// Certificates configures the node's reports on its certificates.
type Certificates struct {
	// ExpiryWarning is how long before its expiry a certificate becomes a finding. Default: 28 days.
	ExpiryWarning time.Duration

	// These are the settings of connections that the node's caller makes. Each may be nil.
	Syslog      *tlsfiles.Outgoing
	Definitions *tlsfiles.Client
}

// outgoing loads the certificates of outgoing connections, and lists them in the inventory. That is nil during Check.
type outgoing struct {
	inventory *certs.Inventory
	logger    *slog.Logger
}

func (b *builder) outgoing() outgoing { return outgoing{&b.certificates, b.cfg.Logger} }

func (b *builder) certificateHealth() health.Certificates {
	return health.Certificates{InUse: &b.certificates, Warning: b.cfg.Certificates.ExpiryWarning}
}

func (o outgoing) open(use string, c tlsfiles.Client) (*tlsfiles.Outgoing, error) {
	opened, err := c.Open(o.logger)
	if err == nil {
		o.inventory.Add(use, opened)
	}
	return opened, err
}

func (o outgoing) addCallers(c Certificates) {
	if c.Syslog != nil {
		o.inventory.Add("syslog", c.Syslog)
	}
	if c.Definitions == nil {
		return
	}
	if _, err := o.open("definitions", *c.Definitions); err != nil { // the import decides whether this stops the node
		o.logger.Warn("cannot load the files in definitions.tls", "error", err)
	}
}

func (o outgoing) links(l LinkTLS) (c *amqpclient.Certificates, err error) {
	c = &amqpclient.Certificates{Inventory: o.inventory, Logger: o.logger}
	if c.Defaults, err = o.open("amqp_client", l.AMQP091); err != nil {
		return nil, fmt.Errorf("amqp_client.ssl_options: %w", err)
	}
	if c.Defaults10, err = o.open("amqp10_client", l.AMQP10); err != nil {
		return nil, fmt.Errorf("amqp10_client.ssl_options: %w", err)
	}
	return c, nil
}

func (o outgoing) traces(c *Config) (*certs.Source[certs.Trust], error) {
	if c.TracesCA != "" && !strings.HasPrefix(strings.ToLower(c.Traces), "https:") {
		return nil, c.invalid("traces-ca", "has no effect without TLS; set traces to https://host:4317")
	}
	trust, err := certs.OpenTrust(c.TracesCA, o.logger)
	if err != nil {
		return nil, c.invalid("traces-ca", "%w", err)
	}
	o.inventory.Add("traces", trust)
	return trust, nil
}
