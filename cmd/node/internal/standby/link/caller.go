// Package link calls the peer cluster of a warm standby through its HTTP API.
//
// Each request has the header "Expect: 100-continue", although its body is sent at once. The peer's interim response shows that it is
// running and has checked the login. A hung node can thus be skipped quickly, even if the response proper may take long.
package link

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	// aliveTimeout limits the time until the first byte from a node, including the connection.
	aliveTimeout = 2 * time.Second
	// loginTimeout replaces aliveTimeout if the cause of a failure matters more than speed. It exceeds the delay of a failed login.
	loginTimeout = 4 * time.Second
	// explainAfter is the time without a successful call after which rounds and exchanges use loginTimeout. Other calls always use it.
	explainAfter = 10 * time.Second
	// connectTimeout limits a connection attempt and a TLS handshake, each. They continue for a later call if their call gives up.
	connectTimeout = 3 * time.Second
	// headerTimeout limits the time until the header of the response. The first frame of a round can take 20 s.
	headerTimeout = 25 * time.Second
	// readTimeout limits the wait for more of a response.
	readTimeout = 30 * time.Second
	// idleTimeout is below the peer's, so that the peer does not close a connection as it is reused.
	idleTimeout    = 30 * time.Second
	maxHeaderBytes = 64 << 10
)

// Config holds a Caller's dependencies.
type Config struct {
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Caller implements standby.Caller. All users on a node should share one, so that each call profits from the others' choice of a URL.
type Caller struct {
	cfg   Config
	trust trustCache // its lock may be taken under mu

	mu        sync.Mutex
	transport *http.Transport
	caCert    string    // the authorities that transport trusts
	preferred string    // the URL to try first
	succeeded time.Time // the latest successful call, or the creation of the Caller
	nodes     liveness
}

// NewCaller returns a Caller. It has no goroutine or timer until its first call.
func NewCaller(cfg Config) *Caller { return &Caller{cfg: cfg, succeeded: time.Now()} }

// Close closes the idle connections.
func (c *Caller) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transport != nil {
		c.transport.CloseIdleConnections()
	}
	return nil
}

// Call implements standby.Caller.
func (c *Caller) Call(ctx context.Context, peer pair.Peer, name string, request []byte) (io.ReadCloser, error) {
	transport, urls, err := c.prepare(&peer)
	if err != nil {
		return nil, err
	}
	var worst *failure
	var silent []string
	for i, base := range urls {
		// The last URL gets more time, because a slow login is better than none. An exchange is repeated soon, and must not stay stuck on a
		// dead connection when a partition heals.
		a := attempt{transport: transport, peer: &peer, base: base, name: name, alive: c.aliveLimit(name)}
		if name == standby.CallRound {
			a.suspected = c.nodes.watch(base)
		}
		if i == len(urls)-1 {
			a.alive, a.last = headerTimeout, true
			if name == standby.CallExchange {
				a.alive = loginTimeout
			}
		}
		body, failed := a.run(ctx, bytes.NewReader(request))
		if failed == nil {
			c.prefer(base, true)
			c.nodes.suspect(silent)
			return body, nil
		}
		if failed.class == unreachable {
			silent = append(silent, base)
		}
		c.prefer(urls[(i+1)%len(urls)], false) // also if ctx has ended, so that a caller with little time gets past a hung node
		if worst == nil || failed.class > worst.class {
			worst = failed
		}
		// After other refusals, the next URL is worth a try: this one may now belong to another cluster.
		if ctx.Err() != nil || (failed.class == refused && name == standby.CallPair) {
			break
		}
	}
	if worst.noRoute && dryrun.Active(ctx) {
		return nil, standby.ErrUnknownCall
	}
	return nil, worst.toError(name, len(urls))
}

func (c *Caller) prefer(url string, succeeded bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.preferred = url; succeeded {
		c.succeeded = time.Now()
	}
}

func (c *Caller) aliveLimit(call string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if (call == standby.CallRound || call == standby.CallExchange) && time.Since(c.succeeded) < explainAfter {
		return aliveTimeout
	}
	return loginTimeout
}

// prepare returns the transport for a peer, and its URLs in the order in which to try them.
func (c *Caller) prepare(peer *pair.Peer) (*http.Transport, []string, error) {
	if len(peer.URLs) == 0 {
		return nil, nil, standby.Invalid("the other cluster has no URL; run follow on the standby to set the URLs")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transport == nil || c.caCert != peer.CACert {
		transport, err := c.newTransport(peer.CACert)
		if err != nil {
			return nil, nil, err
		}
		if c.transport != nil {
			c.transport.CloseIdleConnections()
		}
		c.transport, c.caCert = transport, peer.CACert
	}
	first := max(0, slices.Index(peer.URLs, c.preferred))
	return c.transport, slices.Concat(peer.URLs[first:], peer.URLs[:first]), nil
}

// newTransport returns a transport without a proxy. It is used without an http.Client, so it follows no redirect.
func (c *Caller) newTransport(caCert string) (*http.Transport, error) {
	settings := &tls.Config{MinVersion: tls.VersionTLS12}
	if caCert != "" {
		trust := c.trust.get(caCert)
		if trust == nil {
			return nil, standby.Invalid("the CA certificate is not valid; give a certificate in PEM format")
		}
		settings = trust.Config.Clone()
	}
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			ctx, cancel := hostaddr.WithTimeout(ctx, connectTimeout)
			defer cancel()
			return c.cfg.Dial(ctx, addr)
		},
		TLSClientConfig: settings, TLSHandshakeTimeout: connectTimeout, IdleConnTimeout: idleTimeout,
		MaxIdleConnsPerHost: 4, MaxResponseHeaderBytes: maxHeaderBytes, DisableCompression: true,
	}, nil
}

// attempt is a call to one URL.
type attempt struct {
	transport  *http.Transport
	peer       *pair.Peer
	base, name string
	alive      time.Duration
	last       bool // no other URL is left, so a slow name lookup does not count against alive
	streams    bool // see Caller.Send
	suspected  suspicion
}

func (a *attempt) run(ctx context.Context, request io.Reader) (io.ReadCloser, *failure) {
	ctx, cancel := context.WithCancelCause(ctx)
	limit := func(d time.Duration) *time.Timer {
		return time.AfterFunc(d, func() { cancel(a.suspected.or(fmt.Errorf("no response within %v", d))) })
	}
	alive, header := limit(a.alive), limit(headerTimeout)
	defer alive.Stop()
	defer header.Stop()
	defer a.suspected.shorten(header)()
	if a.streams {
		alive.Stop() // a proxy may buffer the request, and then nothing arrives before its end
		header.Stop()
		stalled := limit(sendTimeout)
		defer stalled.Stop()
		ended := make(chan struct{})
		defer close(ended)
		request = streamedRequest{request, stalled, ended}
	}
	traced := httptrace.WithClientTrace(ctx, a.trace(alive))
	path := standby.LinkPath + a.name
	if dryrun.Active(ctx) {
		path = dryrun.Path(path)
	}
	r, err := http.NewRequestWithContext(traced, http.MethodPost, strings.TrimRight(a.base, "/")+path, request)
	if err != nil {
		cancel(nil)
		return nil, &failure{class: misconfigured, text: "a URL of the other cluster is not valid; run follow on the standby to correct it"}
	}
	r.SetBasicAuth(a.peer.User, a.peer.Password)
	r.Header.Set("Content-Type", standby.MediaType)
	r.Header.Set("Expect", "100-continue")
	r.Header["Idempotency-Key"] = nil // not sent; lets the transport repeat the request if a reused connection was closed
	response, err := a.transport.RoundTrip(r)
	if err != nil {
		defer cancel(nil)
		return nil, a.explainError(cmp.Or(context.Cause(ctx), err))
	}
	b := &body{ctx: ctx, cancel: cancel, body: response.Body, suspected: a.suspected}
	if response.StatusCode == http.StatusOK && response.Header.Get("Content-Type") == standby.MediaType {
		return b, nil
	}
	defer b.Close()
	return nil, a.explainResponse(response)
}

// trace stops the timer at the first byte of the response.
func (a *attempt) trace(alive *time.Timer) *httptrace.ClientTrace {
	var mu sync.Mutex
	restart := func(d time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		if a.last && alive.Stop() { // a lookup can outlast its request, if that got another connection
			alive.Reset(d)
		}
	}
	return &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { restart(hostaddr.LookupTimeout) },
		DNSDone:  func(httptrace.DNSDoneInfo) { restart(a.alive) },
		GotFirstResponseByte: func() {
			mu.Lock()
			defer mu.Unlock()
			alive.Stop()
		},
	}
}

// body is a response whose reads have a time limit. The time between reads does not count.
type body struct {
	ctx       context.Context
	cancel    context.CancelCauseFunc
	body      io.ReadCloser
	suspected suspicion
}

var errStalled = fmt.Errorf("the other cluster has sent nothing for %v; check the network between the clusters", readTimeout)

func (b *body) Read(p []byte) (int, error) {
	stalled := time.AfterFunc(readTimeout, func() { b.cancel(b.suspected.or(errStalled)) })
	defer stalled.Stop()
	defer b.suspected.shorten(stalled)()
	n, err := b.body.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && b.ctx.Err() != nil {
		err = context.Cause(b.ctx)
	}
	return n, err
}

func (b *body) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
