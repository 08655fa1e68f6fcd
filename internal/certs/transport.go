package certs

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// originsMax limits the servers for which a Transport keeps connections. Beyond it, the Transport starts over.
	originsMax = 32
	// proxyTimeout limits the connection and the handshake with a proxy that uses TLS.
	proxyTimeout = 30 * time.Second
)

// Transport is an HTTP transport that follows reloaded files. After a reload, requests use new connections, and those in progress finish.
type Transport struct {
	Base *http.Transport // the template, without TLS settings; it needs an idle timeout if it keeps connections
	// Current returns the TLS configuration, and the same pointer as long as that is unchanged.
	Current func() *tls.Config
	// CommonNames selects the verification of ForHost.
	CommonNames bool

	mu       sync.Mutex
	config   *tls.Config
	byOrigin map[string]*http.Transport
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Hostname() == "" { // ForHost would accept any name
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, errors.New("the URL has no host")
	}
	config, origin := t.Current(), r.URL.Scheme+"://"+r.URL.Host
	var outdated map[string]*http.Transport
	t.mu.Lock()
	if config != t.config || len(t.byOrigin) > originsMax {
		outdated, t.config, t.byOrigin = t.byOrigin, config, make(map[string]*http.Transport)
	}
	next := t.byOrigin[origin]
	if next == nil {
		next = t.newTransport(config, r)
		t.byOrigin[origin] = next
	}
	t.mu.Unlock()
	closeIdle(outdated)
	return next.RoundTrip(r)
}

func (t *Transport) newTransport(config *tls.Config, r *http.Request) *http.Transport {
	next := t.Base.Clone()
	if !t.CommonNames {
		next.TLSClientConfig = config.Clone()
		return next
	}
	next.TLSClientConfig = ForHost(config, r.URL.Hostname())
	if next.Proxy == nil {
		return next
	}
	// net/http would expect the server's name of the proxy too. It reports an error of Proxy itself.
	if proxy, err := next.Proxy(r); err == nil && proxy != nil && proxy.Scheme == "https" {
		next.DialTLSContext = (&tls.Dialer{NetDialer: &net.Dialer{Timeout: proxyTimeout}, Config: config}).DialContext
	}
	return next
}

// CloseIdleConnections closes the connections that no request is using.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	all := t.byOrigin
	t.config, t.byOrigin = nil, nil
	t.mu.Unlock()
	closeIdle(all)
}

func closeIdle(transports map[string]*http.Transport) {
	for _, t := range transports {
		t.CloseIdleConnections()
	}
}
