package tlsfiles

import (
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/internal/certs"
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

	Revocation certs.Revocation
}

// Config loads the PEM files and returns a TLS client configuration. To follow renewed files, use Open.
func (c Client) Config() (*tls.Config, error) {
	config, _, err := c.Load()
	return config, err
}

// Load is like Config, but also returns the checks of the configuration's VerifyConnection, for callers that override some of them.
func (c Client) Load() (*tls.Config, *PeerCheck, error) {
	o, err := c.Open(nil)
	if err != nil {
		return nil, nil, err
	}
	config, check := o.Current()
	return config, check, nil
}

func (c Client) load(lists *certs.Lists) (*loaded, error) {
	ciphers, err := ParseCiphers(strings.Fields(strings.ReplaceAll(c.Ciphers, ",", " ")))
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	config, suites := baseConfig(c.Versions, ciphers)
	check := &PeerCheck{PartialChain: c.PartialChain, Depth: c.Depth, Wildcards: c.Wildcards, AnyKeyUsage: c.AnyKeyUsage, suites: suites, lists: lists}
	check.LimitVersions(config)
	if c.CA != "" {
		if check.Authorities, err = ReadAuthorities(c.CA); err != nil {
			return nil, err
		}
		config.RootCAs = check.Authorities.Pool()
	}
	config.InsecureSkipVerify, config.VerifyConnection = c.Unverified, check.Verify
	var own *tls.Certificate
	if c.Cert != "" || c.Key != "" {
		pair, err := (&Files{Cert: c.Cert, Key: c.Key, Password: c.Password}).pair()
		if err != nil {
			return nil, fmt.Errorf("TLS: load certificate and key: %w", err)
		}
		own = &pair
	}
	material := certs.NewMaterial(own, check.Authorities.CAs(), !c.Unverified)
	if own != nil {
		config.Certificates = []tls.Certificate{*material.Pair}
	}
	lists.SetCAs(check.Authorities.CAs())
	return &loaded{material, config, check}, nil
}
