package tlsfiles

import (
	"crypto/tls"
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

	PartialChain bool // trust every certificate in CA, and not only its root CAs
	Wildcards    bool // let a wildcard in the server's certificate match its host name
	AnyKeyUsage  bool // accept a certificate whose key usage does not allow server authentication
}

// Config loads the PEM files and returns a TLS client configuration.
func (c Client) Config() (*tls.Config, error) {
	config, _, err := c.Load()
	return config, err
}

// Load is like Config, but also returns the checks of the configuration's VerifyConnection, for callers that override some of them.
func (c Client) Load() (*tls.Config, *PeerCheck, error) {
	ciphers, err := ParseCiphers(strings.Fields(strings.ReplaceAll(c.Ciphers, ",", " ")))
	if err != nil {
		return nil, nil, fmt.Errorf("TLS: %w", err)
	}
	config, suites := baseConfig(c.Versions, ciphers)
	check := &PeerCheck{PartialChain: c.PartialChain, Depth: c.Depth, Wildcards: c.Wildcards, AnyKeyUsage: c.AnyKeyUsage, suites: suites}
	check.LimitVersions(config)
	if c.CA != "" {
		if check.Authorities, err = ReadAuthorities(c.CA); err != nil {
			return nil, nil, err
		}
		config.RootCAs = check.Authorities.Pool()
	}
	config.InsecureSkipVerify, config.VerifyConnection = c.Unverified, check.Verify
	if c.Cert != "" || c.Key != "" {
		pair, err := (&Files{Cert: c.Cert, Key: c.Key, Password: c.Password}).pair()
		if err != nil {
			return nil, nil, fmt.Errorf("TLS: load certificate and key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, check, nil
}
