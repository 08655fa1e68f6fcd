package endpoints

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

// lookupTimeout limits the time for resolving all names of a certificate.
const lookupTimeout = 2 * time.Second

// certificateNames maps IP addresses that a server certificate does not cover to the first of its host names that resolves to them.
// It omits names that do not resolve, because clients probably cannot use them either.
func certificateNames(files *tlsfiles.Files) map[string]string {
	cert := leafCertificate(files.Cert)
	if cert == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	names := make(map[string]string)
	for _, name := range cert.DNSNames {
		if strings.Contains(name, "*") {
			continue
		}
		addresses, err := net.DefaultResolver.LookupIP(ctx, "ip", name)
		if err != nil {
			continue
		}
		for _, ip := range addresses {
			if names[ip.String()] == "" && !slices.ContainsFunc(cert.IPAddresses, ip.Equal) {
				names[ip.String()] = name
			}
		}
	}
	return names
}

// leafCertificate returns the first certificate in a PEM file, or nil. The listener reports a file that is unreadable or invalid.
func leafCertificate(path string) *x509.Certificate {
	rest, err := tlsfiles.ReadText(path)
	if err != nil {
		return nil
	}
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err == nil {
			return cert
		}
	}
}
