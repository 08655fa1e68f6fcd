package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
)

// Client holds the TLS settings for outgoing connections: trusted CAs, a client certificate, and limits for the handshake.
type Client struct {
	CA         string // PEM file of trusted CAs; "" uses the system roots
	Unverified bool   // whether to trust any server, like RabbitMQ's verify_none
	Cert, Key  string // PEM files; "" means no client certificate
	Password   string // for an encrypted key

	Depth    *int // maximum number of intermediate CAs in the server's chain; nil means 10
	Versions Versions
	Ciphers  string // comma-separated names for ParseCiphers; "" allows the suites with authenticated encryption
}

// Config loads the PEM files and returns a TLS client configuration.
func (c Client) Config() (*tls.Config, error) {
	ciphers, err := ParseCiphers(strings.Fields(strings.ReplaceAll(c.Ciphers, ",", " ")))
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	config := baseConfig(c.Versions, ciphers)
	config.InsecureSkipVerify = c.Unverified
	config.VerifyConnection = func(state tls.ConnectionState) error { return checkDepth(state.VerifiedChains, c.Depth) }
	if c.CA != "" {
		authorities, err := ReadText(c.CA)
		if err != nil {
			return nil, fmt.Errorf("TLS: read CA file: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(authorities) {
			return nil, fmt.Errorf("TLS: no PEM certificate found in %s", c.CA)
		}
	}
	if c.Cert != "" || c.Key != "" {
		pair, err := (&Files{Cert: c.Cert, Key: c.Key, Password: c.Password}).pair()
		if err != nil {
			return nil, fmt.Errorf("TLS: load certificate and key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
