package node

import (
	"cmp"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

// filesOver returns the TLS settings of an HTTP listener. Without its own certificate, it inherits those of the AMQP
// listener. Its own requirements for client certificates always apply.
func filesOver(own, amqp tlsfiles.Files) tlsfiles.Files {
	if own.Cert != "" {
		return own
	}
	own.Cert, own.Key, own.Password = amqp.Cert, amqp.Key, amqp.Password
	own.CA = cmp.Or(own.CA, amqp.CA)
	own.ClientCerts = max(own.ClientCerts, amqp.ClientCerts)
	own.Depth = cmp.Or(own.Depth, amqp.Depth)
	own.Versions = cmp.Or(own.Versions, amqp.Versions)
	if own.Ciphers == nil {
		own.Ciphers = amqp.Ciphers
	}
	return own
}

// metricsTLS returns the metrics listener's certificate. It does not inherit the AMQP listener's
// requirement for client certificates.
func (c *Config) metricsTLS() tlsfiles.Files {
	amqp := c.TLS
	amqp.ClientCerts = tlsfiles.NoClientCerts
	return filesOver(c.MetricsFiles, amqp)
}
