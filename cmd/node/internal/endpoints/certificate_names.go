package endpoints

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/cmd/plugins/runner"
	"github.com/warrenmq/warren/internal/hostaddr"
)

const (
	// firstLookupTimeout limits how long the names of a certificate delay the start of a listener. FollowStreams completes slower lookups.
	firstLookupTimeout = 2 * time.Second
	// namesInterval is how often those names are looked up again.
	namesInterval = 10 * time.Second
)

// FollowStreams keeps the addresses and names for stream clients up to date until ctx ends.
func (e *Set) FollowStreams(ctx context.Context) error {
	every := func(interval time.Duration, update func(*StreamAddresses)) {
		for hostaddr.AwaitCheck(ctx, interval) {
			if s := e.streams.Load(); s != nil {
				update(s)
			}
		}
	}
	var lookups sync.WaitGroup
	defer lookups.Wait()
	lookups.Go(func() { every(namesInterval, func(s *StreamAddresses) { s.refreshNames(ctx, e.Plugins.Listeners()) }) })
	var announced [2]Address
	every(hostaddr.CheckInterval, func(*StreamAddresses) {
		open := e.Plugins.Listeners()
		if now := [2]Address{firstStreamAddress(open, false, Address{}), firstStreamAddress(open, true, Address{})}; now != announced {
			announced = now
			e.AnnounceStreams()
		}
	})
	return nil
}

// refreshNames looks up the names in the certificate of the stream listeners, unless a host is configured.
func (s *StreamAddresses) refreshNames(ctx context.Context, open []runner.Listening) {
	i := slices.IndexFunc(open, func(l runner.Listening) bool { return l.Plugin == plugins.Stream && l.TLS != nil })
	if i < 0 || s.configured(true).Host != "" {
		return
	}
	names, unanswered := certificateNames(ctx, open[i].TLS) // all stream listeners use one certificate
	s.mu.Lock()
	defer s.mu.Unlock()
	for ip, name := range s.tlsNames {
		if slices.Contains(unanswered, name) {
			names[ip] = name
		}
	}
	s.tlsNames = names
}

// certificateNames maps IP addresses that a server certificate does not cover to the first of its host names that resolves to them.
// It lists the names that do not resolve separately, because clients probably cannot use them either.
func certificateNames(ctx context.Context, files *tlsfiles.Files) (names map[string]string, unanswered []string) {
	cert := leafCertificate(files.Cert)
	if cert == nil {
		return nil, nil
	}
	addresses, errs := make([][]netip.Addr, len(cert.DNSNames)), make([]error, len(cert.DNSNames))
	var lookups sync.WaitGroup
	for i, name := range cert.DNSNames {
		if !strings.Contains(name, "*") {
			lookups.Go(func() { addresses[i], errs[i] = hostaddr.Machine{}.Lookup(ctx, name) })
		}
	}
	lookups.Wait()
	names = make(map[string]string)
	for i, name := range cert.DNSNames {
		if errs[i] != nil {
			unanswered = append(unanswered, name)
		}
		for _, ip := range addresses[i] {
			if names[ip.String()] == "" && !slices.ContainsFunc(cert.IPAddresses, net.IP(ip.AsSlice()).Equal) {
				names[ip.String()] = name
			}
		}
	}
	return names, unanswered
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
