package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// source is what was read last from Files. They are looked at with each client: those
// that have changed count from then on, those that cannot be read do not.
type source struct {
	files Files

	mu     sync.Mutex
	seen   [3]stamp // of Cert, Key and CA, when they were read or tried
	config *tls.Config
}

// stamp tells one content of a file from the next.
type stamp struct {
	changed time.Time
	size    int64
}

// Config reads the files, and makes the configuration for a listener of them.
func (f Files) Config() (*tls.Config, error) {
	if err := f.Validate(); err != nil {
		return nil, err
	}
	if f.Logger == nil {
		f.Logger = slog.Default()
	}
	s := &source{files: f}
	if err := s.load(); err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.current(), nil },
	}, nil
}

func (s *source) stamps() (now [3]stamp) {
	for i, name := range [...]string{s.files.Cert, s.files.Key, s.files.CA} {
		if info, err := os.Stat(name); err == nil {
			now[i] = stamp{info.ModTime(), info.Size()}
		}
	}
	return now
}

// current is the configuration for the next client.
func (s *source) current() *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stamps() == s.seen {
		return s.config
	}
	if err := s.load(); err != nil { // a pair may be half written: the next change is tried again
		s.files.Logger.Error("cannot reload TLS files; keeping the previous certificate", "error", err)
		return s.config
	}
	s.files.Logger.Info("TLS files reloaded", "certificate", s.files.Cert)
	return s.config
}

// load reads the files. The mutex is held, or s is not shared yet.
func (s *source) load() error {
	s.seen = s.stamps()
	f := &s.files
	pair, err := f.pair()
	if err != nil {
		return fmt.Errorf("TLS: load certificate and key: %w", err)
	}
	config := &tls.Config{
		MinVersion: max(f.Versions.Oldest, tls.VersionTLS12), MaxVersion: f.Versions.Newest, CipherSuites: f.Ciphers,
		Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: f.NoSessionTickets,
	}
	if f.ClientCerts != NoClientCerts {
		authorities, err := ReadText(f.CA)
		if err != nil {
			return fmt.Errorf("TLS: read CA file: %w", err)
		}
		config.ClientCAs = x509.NewCertPool()
		if !config.ClientCAs.AppendCertsFromPEM(authorities) {
			return fmt.Errorf("TLS: no PEM certificate found in %s", f.CA)
		}
		config.ClientAuth = tls.VerifyClientCertIfGiven
		if f.ClientCerts == RequireClientCerts {
			config.ClientAuth = tls.RequireAndVerifyClientCert
		}
		if f.Depth != nil {
			config.VerifyConnection = f.checkDepth
		}
	}
	s.config = config
	return nil
}

// checkDepth refuses a client whose certificate is too far from a trusted authority.
func (f *Files) checkDepth(state tls.ConnectionState) error {
	for _, chain := range state.VerifiedChains {
		if len(chain)-2 <= *f.Depth { // but for the client and the one that is trusted
			return nil
		}
	}
	if len(state.VerifiedChains) == 0 {
		return nil // no certificate was shown, and none is needed
	}
	return fmt.Errorf("the certificate chain exceeds the configured depth of %d", *f.Depth)
}
