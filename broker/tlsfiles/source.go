package tlsfiles

import (
	"crypto/tls"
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
	suites suiteList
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
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return s.current(hello), nil },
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
func (s *source) current(hello *tls.ClientHelloInfo) *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stamps() != s.seen {
		if err := s.load(); err != nil { // the files may be half written; the next change triggers a retry
			s.files.Logger.Error("cannot reload TLS files; keeping the previous certificate", "error", err)
		} else {
			s.files.Logger.Info("TLS files reloaded", "certificate", s.files.Cert)
		}
	}
	return s.suites.steer(s.config, hello)
}

// load reads the files. The caller must hold the mutex, unless s is not shared yet.
func (s *source) load() error {
	s.seen = s.stamps()
	f := &s.files
	pair, err := f.pair()
	if err != nil {
		return fmt.Errorf("TLS: load certificate and key: %w", err)
	}
	config, suites := baseConfig(f.Versions, f.Ciphers)
	check := PeerCheck{PartialChain: f.PartialChain, Depth: f.Depth, AnyKeyUsage: f.AnyKeyUsage, ofClient: true, suites: suites}
	config.Certificates, config.SessionTicketsDisabled = []tls.Certificate{pair}, f.NoSessionTickets
	if f.ClientCerts != NoClientCerts {
		if check.Authorities, err = ReadAuthorities(f.CA); err != nil {
			return err
		}
		config.ClientCAs = check.Authorities.Pool()
		config.ClientAuth = tls.VerifyClientCertIfGiven
		if f.ClientCerts == RequireClientCerts {
			config.ClientAuth = tls.RequireAndVerifyClientCert
		}
	}
	config.VerifyConnection = check.Verify
	s.config, s.suites = config, suites
	return nil
}
