// Package endpoints holds a node's listeners, lists them for operators, and suspends and resumes the client listeners.
//
// # Locks
//
// Set.changing is taken before the locks of the listeners, of runner.Runner and of StreamAddresses.
// StreamAddresses.mu is taken before runner.Runner.mu or membership.table.mu.
package endpoints

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/plugins/runner"
	"github.com/warrenmq/warren/internal/certs"
)

// Config holds the settings that the listeners use or report.
type Config struct {
	Name                          string // the node's name
	Listen                        func(addr string) (net.Listener, error)
	Sockets                       listener.SocketOptions // for AMQP clients
	TLS                           tlsfiles.Files         // for AMQP clients
	ManagementPrefix, MetricsPath string
	Certificates                  *certs.Inventory
	Logger                        *slog.Logger
}

// Set holds the listeners. The node fills in the exported fields as it opens its ports.
type Set struct {
	Management, Metrics httpserver.Service // their listeners must come from listener.Listen
	Peers               net.Listener
	Plugins             *runner.Runner

	cfg     Config
	amqp    *listener.Suspendable
	amqpTLS *listener.Suspendable // nil without TLS
	tls     *tls.Config

	changing          sync.Mutex // held while the listeners open or close
	suspended, paused atomic.Bool
	reopenError       atomic.Value                    // a string
	streams           atomic.Pointer[StreamAddresses] // nil until the optional protocols start
}

// New returns a Set.
func New(cfg Config) *Set { return &Set{cfg: cfg} }

// OpenAMQP opens the plain and TLS AMQP listeners. Each argument is a comma-separated address list. One of the lists may be empty.
func (e *Set) OpenAMQP(plain, secure string) (err error) {
	listen := e.cfg.Sockets.Wrap(e.cfg.Listen)
	if secure != "" {
		files := e.cfg.TLS
		files.Logger = e.cfg.Logger
		var certificates certs.Holder
		if e.tls, certificates, err = files.Open(); err == nil {
			e.cfg.Certificates.Add("amqp/ssl", certificates)
			e.amqpTLS, err = listener.Listen(secure, listen)
		}
		if err != nil {
			return fmt.Errorf("AMQP with TLS: %w", err)
		}
	}
	if plain == "" {
		e.amqp = listener.Placeholder(e.amqpTLS.Addr())
	} else if e.amqp, err = listener.Listen(plain, listen); err != nil {
		return fmt.Errorf("AMQP: %w", err)
	}
	return nil
}

// CloseAMQP closes the AMQP listeners. It is needed only if the AMQP server never started, because the server closes them when it stops.
func (e *Set) CloseAMQP() {
	if e.amqp != nil {
		e.amqp.Close()
	}
	if e.amqpTLS != nil {
		e.amqpTLS.Close()
	}
}

// AMQPAddr returns the address that the node advertises for AMQP clients.
func (e *Set) AMQPAddr() string { return e.amqp.Addr().String() }

// AMQP returns the endpoints on which to serve AMQP.
func (e *Set) AMQP(proxy listener.ProxyProtocol) []listener.Endpoint {
	list := []listener.Endpoint{{Listener: e.amqp, Proxy: proxy}}
	if e.amqpTLS != nil {
		list = append(list, listener.Endpoint{Listener: e.amqpTLS, TLS: e.tls, Proxy: proxy})
	}
	return list
}

// LogStarted logs the AMQP addresses with the same message as RabbitMQ, because scripts wait for that line.
func (e *Set) LogStarted() {
	e.cfg.Logger.Info("started TCP listener on " + e.AMQPAddr())
	if e.amqpTLS != nil {
		e.cfg.Logger.Info("started TLS (SSL) listener on " + e.amqpTLS.Addr().String())
	}
}

// Suspend stops accepting clients of all protocols, at an operator's request.
func (e *Set) Suspend() error { return e.change(&e.suspended, true) }

// Suspended reports whether Suspend is in effect.
func (e *Set) Suspended() bool { return e.suspended.Load() }

// Resume undoes Suspend.
func (e *Set) Resume() error { return e.change(&e.suspended, false) }

// SetPaused is like Suspend and Resume, for pause_minority. The listeners are open only while they are neither paused nor suspended.
func (e *Set) SetPaused(paused bool) error { return e.change(&e.paused, paused) }

func (e *Set) closed() bool { return e.suspended.Load() || e.paused.Load() }

// change sets one of the reasons to close the client listeners, and then opens or closes them.
func (e *Set) change(reason *atomic.Bool, applies bool) error {
	e.changing.Lock()
	defer e.changing.Unlock()
	reason.Store(applies)
	defer e.AnnounceStreams()
	changeAMQP, changePlugins := (*listener.Suspendable).Resume, e.Plugins.Resume
	if e.closed() {
		changeAMQP, changePlugins = (*listener.Suspendable).Suspend, e.Plugins.Suspend
	}
	err := changeAMQP(e.amqp)
	if e.amqpTLS != nil {
		err = errors.Join(err, changeAMQP(e.amqpTLS))
	}
	failure := ""
	if err = errors.Join(err, changePlugins()); err != nil && !e.closed() {
		failure = err.Error()
	}
	e.reopenError.Store(failure)
	return err
}

// ReopenError says why a listener has stayed closed after Resume or the end of a pause. It is "" if none has.
func (e *Set) ReopenError() string {
	text, _ := e.reopenError.Load().(string)
	return text
}

// AdvertiseStreams makes s follow the state of the stream listeners.
func (e *Set) AdvertiseStreams(s *StreamAddresses) { e.streams.Store(s) }

// AnnounceStreams tells the other nodes where this node accepts stream clients. Call it when a stream listener may have opened or closed.
func (e *Set) AnnounceStreams() {
	s := e.streams.Load()
	if s == nil {
		return
	}
	if err := s.announce(e.Plugins.Listeners, e.closed); err != nil {
		e.cfg.Logger.Warn("cannot announce the stream addresses, so other nodes send no stream clients here; shorten stream.advertised_host", "error", err)
	}
}

// Listeners describes the node's listeners, using RabbitMQ's protocol names.
func (e *Set) Listeners() (list []management.Listener) {
	add := func(protocol, addr string, files *tlsfiles.Files, sockets listener.SocketOptions) {
		host, port, err := net.SplitHostPort(addr)
		number, perr := strconv.Atoi(port)
		if err != nil || perr != nil {
			return
		}
		l := management.Listener{Node: e.cfg.Name, Protocol: protocol, IPAddress: host, Port: number, Options: socketOptions(protocol, number, sockets)}
		if files != nil {
			l.CertFile, l.CACertFile = files.Cert, files.CA
		}
		list = append(list, l)
	}
	addAll := func(protocol string, ln net.Listener, files *tlsfiles.Files, sockets listener.SocketOptions) {
		if open, _ := ln.(*listener.Suspendable); open != nil {
			for _, addr := range open.Addrs() {
				add(protocol, addr.String(), files, sockets)
			}
		}
	}
	var none listener.SocketOptions
	add("clustering", e.Peers.Addr().String(), nil, none)
	addAll("amqp", e.amqp, nil, e.cfg.Sockets)
	addAll("amqp/ssl", e.amqpTLS, &e.cfg.TLS, e.cfg.Sockets)
	addAll("http", e.Management.Plain, nil, none)
	addAll("https", e.Management.Secure, &e.Management.Files, none)
	addAll("http/prometheus", e.Metrics.Plain, nil, none)
	addAll("https/prometheus", e.Metrics.Secure, &e.Metrics.Files, none)
	for _, l := range e.Plugins.Listeners() {
		add(l.Protocol, l.Addr.String(), l.TLS, l.Sockets)
	}
	return list
}

// FullHTTP returns the connection limit of each HTTP service that has reached it.
func (e *Set) FullHTTP() map[string]int {
	full := make(map[string]int)
	for name, s := range map[string]*httpserver.Service{"management": &e.Management, "prometheus": &e.Metrics} {
		if open, limit := s.Connections(); limit > 0 && open >= limit {
			full[name] = limit
		}
	}
	return full
}

// socketOptions returns a listener's socket options, using RabbitMQ's option names. It omits options left at the kernel's default.
func socketOptions(protocol string, port int, s listener.SocketOptions) any {
	options := map[string]any{"nodelay": true, "keepalive": true} // Go enables both options on accepted sockets
	switch {
	case protocol == "clustering":
		return []any{}
	case strings.HasPrefix(protocol, "http"):
		options = map[string]any{"port": port, "cowboy_opts": map[string]bool{"sendfile": false}} // no sendfile: the UI is served from memory
	}
	for name, value := range map[string]int{"backlog": s.Backlog, "sndbuf": s.SendBuffer, "recbuf": s.ReceiveBuffer} {
		if value > 0 {
			options[name] = value
		}
	}
	return options
}

// Contexts describes the management and Prometheus listeners in the format of RabbitMQ's "web contexts".
func (e *Set) Contexts() (list []management.Context) {
	for _, l := range e.Listeners() {
		c := management.Context{Node: l.Node, IP: l.IPAddress, Port: strconv.Itoa(l.Port), TLS: []any{}, Options: "[{sendfile,false}]"}
		switch l.Protocol {
		case "http", "https":
			c.Description, c.Path = "RabbitMQ Management", e.cfg.ManagementPrefix+"/"
		case "http/prometheus", "https/prometheus":
			c.Description, c.Path = "RabbitMQ Prometheus", cmp.Or(e.cfg.MetricsPath, "/metrics")
		default:
			continue
		}
		if l.CertFile != "" {
			files := map[string]string{"certfile": l.CertFile}
			if l.CACertFile != "" {
				files["cacertfile"] = l.CACertFile
			}
			c.TLS = files
		}
		list = append(list, c)
	}
	return list
}
