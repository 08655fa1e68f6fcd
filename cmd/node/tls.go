package node

import (
	"cmp"
	"errors"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/certs"
)

// LinkTLS holds the default TLS settings of shovels and federation links, by protocol. The parameters of a URI override them.
type LinkTLS struct{ AMQP091, AMQP10 tlsfiles.Client }

// filesOver returns the TLS settings of an HTTP listener. A listener with its own certificate inherits nothing. Any other listener takes
// the certificate and all unset settings from the AMQP listener, and uses the stricter of their client certificate requirements.
func filesOver(own, amqp tlsfiles.Files) tlsfiles.Files {
	if own.Cert != "" {
		return own
	}
	own.Cert, own.Key, own.Password = amqp.Cert, amqp.Key, amqp.Password
	own.CA = cmp.Or(own.CA, amqp.CA)
	own.ClientCerts = max(own.ClientCerts, amqp.ClientCerts)
	own.Depth = cmp.Or(own.Depth, amqp.Depth)
	own.AnyKeyUsage = own.AnyKeyUsage || amqp.AnyKeyUsage
	own.PartialChain = own.PartialChain || amqp.PartialChain
	if own.Revocation.Check == certs.CheckNone {
		own.Revocation = amqp.Revocation
	}
	own.Versions = cmp.Or(own.Versions, amqp.Versions)
	if own.Ciphers == nil {
		own.Ciphers = amqp.Ciphers
	}
	return own
}

// metricsTLS returns the TLS settings of the metrics listener. This listener does not inherit the AMQP listener's requirement for client
// certificates.
func (c *Config) metricsTLS() tlsfiles.Files {
	amqp := c.TLS
	amqp.ClientCerts = tlsfiles.NoClientCerts
	return filesOver(c.MetricsFiles, amqp)
}

// bypassesClientCerts reports whether serving a protocol on the management port would admit clients without a certificate, or with a revoked
// one, although all of the protocol's own ports refuse them. An operator can still ask for that with websocket.on_management_port.
func (c *Config) bypassesClientCerts(protocol string) bool {
	requires := func(f *tlsfiles.Files) bool { return f != nil && f.ClientCerts == tlsfiles.RequireClientCerts }
	if !c.origin("websocket-on-management-port").Default {
		return false
	}
	shared := c.managementTLS()
	asStrictAs := func(own *tlsfiles.Files) bool {
		return c.Management.Listen == "" && requires(&shared) && (own.Revocation.Check == certs.CheckNone || own.Revocation == shared.Revocation)
	}
	hasPort := false
	for _, port := range c.protocolPorts() {
		if port.of.protocol == protocol && port.Wanted(c.Protocols.Plugins, nil) {
			if !requires(port.TLS) || asStrictAs(port.TLS) {
				return false
			}
			hasPort = true
		}
	}
	return hasPort
}

// clusterKeys derives the cluster's keys from the secret. Without a secret, it returns nil and requires the cluster ports to be on loopback.
func (c *Config) clusterKeys() (keys *security.Keys, err error) {
	own := c.PeerFiles
	own.Logger = c.Logger
	if c.Secret != "" {
		keys, err = security.New(c.Secret)
		if err == nil && c.SecondarySecret != "" {
			if keys, err = keys.WithSecondary(c.SecondarySecret); err != nil {
				return nil, c.invalid("secondary-secret", "%w", err)
			}
		}
		if err == nil && own.Cert+own.Key+own.CA != "" {
			keys, err = keys.WithFiles(own)
		}
		return keys, err
	}
	if c.SecondarySecret != "" {
		return nil, c.invalid("secondary-secret", "a secondary secret also requires a cluster secret; set one with --secret-file")
	}
	if own.Cert+own.Key+own.CA != "" {
		return nil, errors.New("cluster certificates also require a cluster secret, which encrypts gossip; set one with --secret-file")
	}
	for _, addr := range []string{c.Peer, c.Gossip} {
		if err := security.RequireLoopback(addr); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
