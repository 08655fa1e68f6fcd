package listener

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/stats"
)

// Config holds the limits that apply before login. A zero field uses the default given in the field's comment.
type Config struct {
	HandshakeTimeout time.Duration // time limit for the login, excluding waits for this node; default 10 s
	TLSTimeout       time.Duration // time limit for the PROXY header and for the TLS handshake; default 5 s

	// MaxConnections is the node's connection limit (default 50,000). The front ends enforce it, because each protocol reports its own
	// error. This package uses it only to limit the sockets that are waiting for the client's side of a close (see linger and closeWaiters).
	MaxConnections int
	// MaxHandshakes limits the number of pending logins (default 1,000). Further clients wait.
	MaxHandshakes int
	// MaxHandshakesPerAddress limits pending logins per address. Further clients are refused. A negative value disables the limit. The
	// default is MaxHandshakes + MaxHandshakes/8 + 1, so that a reconnect storm from one address can use every handshake slot. The excess
	// covers clients in the delay after a failed login, which count toward this limit but hold no slot.
	MaxHandshakesPerAddress int

	Stats  *stats.Node  // nil: nothing is reported
	Logger *slog.Logger // default slog.Default()
}

func (c Config) withDefaults() Config {
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, 10*time.Second)
	c.TLSTimeout = cmp.Or(c.TLSTimeout, 5*time.Second)
	c.MaxConnections = cmp.Or(c.MaxConnections, 50_000)
	c.MaxHandshakes = cmp.Or(c.MaxHandshakes, 1_000)
	c.MaxHandshakesPerAddress = cmp.Or(c.MaxHandshakesPerAddress, c.MaxHandshakes+1+c.MaxHandshakes/8)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.Stats = cmp.Or(c.Stats, new(stats.Node))
	return c
}

// Validate reports every invalid value.
func (c Config) Validate() error {
	var errs []error
	if c.MaxConnections < 0 || c.MaxHandshakes < 0 {
		errs = append(errs, errors.New("connection limits must be positive"))
	}
	if c.HandshakeTimeout < 0 {
		errs = append(errs, fmt.Errorf("handshake timeout %v is not positive", c.HandshakeTimeout))
	}
	if c.TLSTimeout < 0 {
		errs = append(errs, fmt.Errorf("TLS timeout %v is not positive", c.TLSTimeout))
	}
	return errors.Join(errs...)
}
