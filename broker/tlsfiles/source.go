package tlsfiles

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"

	"github.com/warrenmq/warren/internal/certs"
)

// loaded is a configuration for one version of the files.
type loaded struct {
	certs.Material
	config *tls.Config
	check  *PeerCheck
}

// Config loads the files and returns a TLS configuration for a listener.
func (f Files) Config() (*tls.Config, error) {
	config, _, err := f.Open()
	return config, err
}

// Open is like Config, but also returns the holder of the certificates, for the node's inventory.
func (f Files) Open() (*tls.Config, certs.Holder, error) {
	if err := f.Validate(); err != nil {
		return nil, nil, err
	}
	logger := cmp.Or(f.Logger, slog.Default())
	if f.ClientCerts == NoClientCerts {
		f.Revocation.Check = certs.CheckNone
	}
	lists, err := f.Revocation.Open(logger)
	if err != nil {
		return nil, nil, err
	}
	source, err := certs.Open(certs.Files{Cert: f.Cert, Key: f.Key, CA: f.CA}, logger, func(previous *loaded) (*loaded, error) {
		return f.load(previous, lists)
	})
	if err != nil {
		return nil, nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			l := source.Current()
			return l.check.suites.steer(l.config, hello), nil
		},
	}, certs.Holders{source, lists}, nil
}

// load reads the files. A listener that verifies no clients can work without its CA file, so load then returns a result with the error.
func (f *Files) load(previous *loaded, lists *certs.Lists) (*loaded, error) {
	pair, err := f.pair()
	if err != nil {
		return nil, fmt.Errorf("TLS: load certificate and key: %w", err)
	}
	config, suites := baseConfig(f.Versions, f.Ciphers)
	check := &PeerCheck{PartialChain: f.PartialChain, Depth: f.Depth, AnyKeyUsage: f.AnyKeyUsage, ofClient: true, suites: suites, lists: lists}
	if f.CA != "" {
		check.Authorities, err = ReadAuthorities(f.CA)
	}
	verifies := f.ClientCerts != NoClientCerts
	switch {
	case err != nil && verifies:
		return nil, err
	case err != nil && previous != nil:
		check.Authorities = previous.check.Authorities
	case verifies:
		config.ClientCAs, config.ClientAuth = check.Authorities.Pool(), tls.VerifyClientCertIfGiven
		if f.ClientCerts == RequireClientCerts {
			config.ClientAuth = tls.RequireAndVerifyClientCert
		}
	}
	material := certs.NewMaterial(&pair, check.Authorities.CAs(), verifies)
	config.Certificates, config.SessionTicketsDisabled = []tls.Certificate{*material.Pair}, f.NoSessionTickets
	config.VerifyConnection = check.Verify // it also runs for resumed sessions
	lists.SetCAs(check.Authorities.CAs())
	return &loaded{material, config, check}, err
}
