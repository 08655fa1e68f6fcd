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

// source caches the configuration loaded from Files. It checks the files for changes on every handshake, and keeps the
// previous configuration if reloading fails.
type source struct {
	files Files

	mu     sync.Mutex
	seen   [3]stamp // versions of the Cert, Key and CA files at the last load attempt
	config *tls.Config
}

// stamp identifies a version of a file.
type stamp struct {
	changed time.Time
	size    int64
}

// Config loads the files and returns a TLS configuration for a listener.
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

// current returns the configuration to use for a new handshake.
func (s *source) current() *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stamps() == s.seen {
		return s.config
	}
	if err := s.load(); err != nil { // the files may be half written; the next change triggers a retry
		s.files.Logger.Error("cannot reload TLS files; keeping the previous certificate", "error", err)
		return s.config
	}
	s.files.Logger.Info("TLS files reloaded", "certificate", s.files.Cert)
	return s.config
}

// load reads the files. The caller must hold the mutex, unless s is not shared yet.
func (s *source) load() error {
	s.seen = s.stamps()
	f := &s.files
	pair, err := f.pair()
	if err != nil {
		return fmt.Errorf("TLS: load certificate and key: %w", err)
	}
	config := baseConfig(f.Versions, f.Ciphers)
	config.Certificates, config.SessionTicketsDisabled = []tls.Certificate{pair}, f.NoSessionTickets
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
		config.VerifyConnection = f.checkClient
	}
	s.config = config
	return nil
}
