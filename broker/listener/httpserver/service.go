// Package httpserver runs an HTTP service on a plain port and a TLS port. The service has a connection limit, but idle clients and password
// guessers cannot lock out other clients by exhausting that limit.
package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/certs"
)

// Service holds the listeners of an HTTP service. Either or both may be nil.
type Service struct {
	Plain, Secure net.Listener
	Files         tlsfiles.Files // TLS files for the Secure listener
	Certificates  certs.Holder   // nil without the Secure listener
	tls           *tls.Config
	limiter       *atomic.Pointer[limiter] // allocated by Listen, and set by Serve
}

// Listen opens the plain and TLS listeners immediately, so that a port conflict is reported at startup. It skips an empty address.
func Listen(listen func(addr string) (net.Listener, error), plain, secure string, files tlsfiles.Files) (s Service, err error) {
	s.limiter = new(atomic.Pointer[limiter])
	if plain != "" {
		s.Plain, err = listen(plain)
	}
	if err == nil && secure != "" {
		s.Files = files
		if s.tls, s.Certificates, err = files.Open(); err == nil {
			s.Secure, err = listen(secure)
		}
	}
	if err != nil {
		return Service{}, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close closes the listeners that Serve has not closed.
func (s *Service) Close() (errs error) {
	for _, ln := range []net.Listener{s.Plain, s.Secure} {
		if ln == nil {
			continue
		}
		if err := ln.Close(); !errors.Is(err, net.ErrClosed) {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

// Enabled reports whether the service has a listener.
func (s *Service) Enabled() bool { return s.Plain != nil || s.Secure != nil }

// Connections returns the number of open connections and their limit. Both are 0 until Serve runs on a Service from Listen.
func (s *Service) Connections() (open, limit int) {
	if s.limiter == nil || s.limiter.Load() == nil {
		return 0, 0
	}
	l := s.limiter.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns), l.max
}

// HasCertificateFor reports whether the current server certificate is valid for host.
func (s *Service) HasCertificateFor(host string) bool {
	if s.tls == nil {
		return false
	}
	current, err := s.tls.GetConfigForClient(nil)
	return err == nil && current.Certificates[0].Leaf.VerifyHostname(host) == nil
}

// Serve runs server with at most maxConns connections until ctx is done. It then waits up to the grace period for requests in
// progress to finish.
func (s *Service) Serve(ctx context.Context, server *http.Server, maxConns int, grace time.Duration) (err error) {
	limiter := newLimiter(maxConns)
	limiter.install(server)
	if s.limiter != nil {
		s.limiter.Store(limiter)
	}
	var serving sync.WaitGroup
	ended := make(chan error, 2)
	if s.Plain != nil {
		serving.Go(func() { ended <- server.Serve(limiter.wrap(s.Plain)) })
	}
	if s.Secure != nil {
		serving.Go(func() { ended <- server.Serve(tls.NewListener(limiter.wrap(s.Secure), s.tls)) })
	}
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancel()
	if errors.Is(server.Shutdown(stopping), context.DeadlineExceeded) {
		server.Close()
	}
	serving.Wait()
	return err
}
