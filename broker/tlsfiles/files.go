// Package tlsfiles builds a TLS server configuration from PEM files and RabbitMQ's ssl_options settings. The AMQP,
// management and metrics listeners all use it.
//
// Changed files take effect for the next client, without a restart. Invalid files never replace a working
// configuration.
package tlsfiles

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// ClientCerts says what a listener wants of its clients' certificates.
type ClientCerts uint8

const (
	NoClientCerts      ClientCerts = iota // none are asked for
	VerifyClientCerts                     // one that is shown must be good: RabbitMQ's verify_peer
	RequireClientCerts                    // there must be one: and fail_if_no_peer_cert
)

// Files are the PEM files that a TLS listener works with (B22), and how it uses them.
type Files struct {
	Cert, Key   string
	Password    string // of the key, where it is encrypted
	CA          string // of clients' certificates
	ClientCerts ClientCerts
	// Depth is how many authorities may stand between a client's certificate and a
	// trusted one; nil: any number.
	Depth    *int
	Versions Versions
	Ciphers  []uint16     // of TLS 1.2; nil: Go's choice
	Logger   *slog.Logger // slog.Default()

	// NoSessionTickets turns off TLS session resumption.
	NoSessionTickets bool
}

// Validate says what does not fit together.
func (f Files) Validate() error {
	switch {
	case f.Cert == "" || f.Key == "":
		return errors.New("TLS: the listener needs a certificate file and a key file")
	case f.ClientCerts != NoClientCerts && f.CA == "":
		return errors.New("TLS: verifying client certificates needs a CA file")
	case f.Depth != nil && *f.Depth < 0:
		return fmt.Errorf("TLS: depth %d is negative", *f.Depth)
	}
	return nil
}

// Versions are those of TLS that are spoken; zero values are 1.2 and the newest.
type Versions struct{ Oldest, Newest uint16 }

// versionNames are RabbitMQ's.
var versionNames = map[string]uint16{"tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// ParseVersions reads RabbitMQ's list of TLS versions. Older ones than 1.2 are refused.
func ParseVersions(names []string) (v Versions, err error) {
	for _, name := range names {
		id, ok := versionNames[name]
		if !ok {
			return Versions{}, fmt.Errorf("unsupported TLS version %q; use tlsv1.2 or tlsv1.3", name)
		}
		if v.Oldest == 0 || id < v.Oldest {
			v.Oldest = id
		}
		v.Newest = max(v.Newest, id)
	}
	return v, nil
}

// ParseCiphers reads cipher suites by their names in OpenSSL or in the standard. Those
// of TLS 1.3 are accepted and always on.
func ParseCiphers(names []string) (ids []uint16, err error) {
	known := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, name := range names {
		i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == name || OpenSSLName(s.Name) == name })
		switch {
		case i < 0:
			return nil, fmt.Errorf("unknown TLS cipher suite %q", name)
		case known[i].Insecure:
			return nil, fmt.Errorf("TLS cipher suite %q is insecure; remove it from the list", name)
		case known[i].SupportedVersions[0] < tls.VersionTLS13:
			ids = append(ids, known[i].ID)
		}
	}
	return ids, nil
}

// OpenSSLName is the name that OpenSSL, and with it rabbitmq.conf, gives a suite: ECDHE-RSA-AES128-GCM-SHA256
// for TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256. Those of TLS 1.3 have the standard's there, too.
func OpenSSLName(name string) string {
	if !strings.Contains(name, "_WITH_") {
		return name
	}
	name = strings.TrimPrefix(name, "TLS_")
	name = strings.TrimPrefix(strings.Replace(name, "_WITH_", "_", 1), "RSA_") // the key exchange that goes without saying
	name = strings.NewReplacer("AES_", "AES", "_CBC_", "_", "POLY1305_SHA256", "POLY1305", "3DES_EDE_CBC", "DES-CBC3").Replace(name)
	return strings.ReplaceAll(name, "_", "-")
}
