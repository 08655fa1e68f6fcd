// Package tlsfiles builds the TLS configurations of listeners and outgoing connections from PEM files and RabbitMQ's ssl_options settings.
// internal/certs reloads the files, and reports on the certificates.
//
// A change to the files takes effect on the next connection, without a restart. Invalid files never replace a working configuration.
package tlsfiles

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/certs"
)

// ClientCerts is a listener's policy for client certificates.
type ClientCerts uint8

const (
	NoClientCerts      ClientCerts = iota // not requested
	VerifyClientCerts                     // verify a certificate if the client presents one: verify_peer with fail_if_no_peer_cert = false
	RequireClientCerts                    // required, like RabbitMQ's verify_peer
)

// Files holds the PEM files and options of a TLS listener (compatibility row B22).
type Files struct {
	Cert, Key   string
	Password    string // for an encrypted key
	CA          string // trusted CAs for client certificates, and the issuers of Cert
	ClientCerts ClientCerts
	// Depth is the maximum number of intermediate CAs in a client's certificate chain. nil means 10.
	Depth    *int
	Versions Versions
	Ciphers  []uint16     // cipher suites of both versions; nil selects those with authenticated encryption
	Logger   *slog.Logger // default slog.Default()

	// NoSessionTickets turns off TLS session resumption.
	NoSessionTickets bool
	// AnyKeyUsage accepts client certificates whose key usage does not allow client authentication.
	AnyKeyUsage bool
	// PartialChain trusts every certificate in CA, and not only its root CAs.
	PartialChain bool
	// Revocation applies to client certificates.
	Revocation certs.Revocation
}

// Validate reports missing or inconsistent settings.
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

// Versions is the range of enabled TLS versions. Oldest defaults to TLS 1.2, and Newest defaults to the latest version.
type Versions struct{ Oldest, Newest uint16 }

// versionNames maps RabbitMQ's names to TLS versions.
var versionNames = map[string]uint16{"tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// ParseVersions parses RabbitMQ's list of TLS versions. It rejects versions before 1.2.
func ParseVersions(names []string) (v Versions, err error) {
	for _, name := range names {
		id, ok := versionNames[name]
		if !ok {
			return Versions{}, fmt.Errorf("unsupported TLS version %q; use tlsv1.2 or tlsv1.3", name)
		}
		v.Oldest, v.Newest = min(cmp.Or(v.Oldest, id), id), max(v.Newest, id)
	}
	return v, nil
}

// ParseCiphers parses OpenSSL or IANA cipher suite names.
func ParseCiphers(names []string) (ids []uint16, err error) {
	known := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, name := range names {
		i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == name || OpenSSLName(s.Name) == name })
		switch {
		case i < 0:
			return nil, fmt.Errorf("unknown TLS cipher suite %q", name)
		case known[i].Insecure:
			return nil, fmt.Errorf("TLS cipher suite %q is insecure; remove it from the list", name)
		}
		ids = append(ids, known[i].ID)
	}
	return ids, nil
}

// OpenSSLName converts an IANA suite name to the form used by OpenSSL and rabbitmq.conf. For example, TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
// becomes ECDHE-RSA-AES128-GCM-SHA256. TLS 1.3 names are unchanged.
func OpenSSLName(name string) string {
	if !strings.Contains(name, "_WITH_") {
		return name
	}
	name = strings.TrimPrefix(name, "TLS_")
	name = strings.TrimPrefix(strings.Replace(name, "_WITH_", "_", 1), "RSA_") // OpenSSL names have no prefix for RSA key exchange
	name = strings.NewReplacer("AES_", "AES", "_CBC_", "_", "POLY1305_SHA256", "POLY1305", "3DES_EDE_CBC", "DES-CBC3").Replace(name)
	return strings.ReplaceAll(name, "_", "-")
}
