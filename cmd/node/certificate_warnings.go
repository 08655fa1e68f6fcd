package node

import (
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/node/internal/health"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/certs"
)

// CertificateWarnings describes the findings that a node would have about its certificates and revocation lists right after it starts.
// It skips files that cannot be loaded, because Check and CheckPlugins report those.
func (c Config) CertificateWarnings() []string {
	if c.Validate() != nil {
		return nil
	}
	c.Logger = slog.New(slog.DiscardHandler)
	c = c.withDefaults()
	var all certs.Inventory
	for use, files := range c.listenerFiles() {
		files.Logger = c.Logger
		if _, holder, err := files.Open(); err == nil {
			all.Add(use, holder)
		}
	}
	if keys, err := c.clusterKeys(); err == nil {
		all.Add("clustering", keys.Certificates())
	}
	outgoing{&all, c.Logger}.addLoadable(&c)
	return health.Certificates{InUse: &all, Warning: c.Certificates.ExpiryWarning}.Warnings()
}

// listenerFiles returns the settings of the TLS listeners that start with the node, by protocol.
func (c *Config) listenerFiles() map[string]tlsfiles.Files {
	files := make(map[string]tlsfiles.Files)
	if c.TLSListen != "" {
		files["amqp/ssl"] = c.TLS
	}
	if c.Management.TLSListen != "" {
		files["https"] = c.managementTLS()
	}
	if c.MetricsTLS != "" {
		files["https/prometheus"] = c.metricsTLS()
	}
	on := plugins.WithDependencies(c.Protocols.Configured())
	for _, port := range c.protocolPorts() {
		if port.TLS != nil && slices.Contains(on, port.Plugin) {
			files[port.Protocol] = *port.TLS
		}
	}
	return files
}

// addLoadable lists the certificates of all outgoing connections. It drops the errors, which Check gets from the same calls.
func (o outgoing) addLoadable(c *Config) {
	o.addCallers(c.Certificates)
	_, _, _ = c.Auth.steps(o)
	_, _ = c.login(o)
	_, _ = o.links(c.LinkTLS)
	_, _ = o.traces(c)
	if c.XMPP.Server != "" && c.XMPP.UseTLS {
		_, _ = o.open("xmpp", c.XMPP.TLS)
	}
	if c.ObjectStore.URL == "" {
		return
	}
	if store, err := c.newObjectStore(); err == nil {
		o.inventory.Add("object_store", store.Certificates())
	}
}
