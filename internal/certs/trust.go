package certs

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
)

// Trust is the TLS configuration of a client that has only a CA file, and verifies servers by the rules of crypto/tls.
type Trust struct {
	Material
	Config *tls.Config
}

// OpenTrust loads a CA file. An empty path selects the system's CAs.
func OpenTrust(path string, logger *slog.Logger) (*Source[Trust], error) {
	return Open(Files{CA: path}, logger, func(*Trust) (*Trust, error) {
		if path == "" {
			return &Trust{Config: &tls.Config{MinVersion: tls.VersionTLS12}}, nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		cas := ParseCAs(text)
		if cas == nil {
			return nil, fmt.Errorf("%s has no certificate in PEM format", path)
		}
		return NewTrust(cas), nil
	})
}

// NewTrust returns the configuration that trusts cas.
func NewTrust(cas *CAs) *Trust {
	return &Trust{NewMaterial(nil, cas, true), &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: cas.Pool,
		VerifyConnection: func(state tls.ConnectionState) error {
			cas.MarkUsed(state.VerifiedChains)
			return nil
		},
	}}
}
