package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// Client is what the node needs where it is a client itself: whom it trusts, and how it
// shows who it is.
type Client struct {
	CA         string // PEM file with the authorities of servers; "": the system's
	Unverified bool   // any server is trusted: RabbitMQ's verify_none
	Cert, Key  string // PEM files; "": it shows no certificate
	Password   string // of the key, where it is encrypted
}

// Config reads the files.
func (c Client) Config() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: c.Unverified}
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
