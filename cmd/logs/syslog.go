package logs

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/wait"
)

// Syslog configures the syslog output.
type Syslog struct {
	// Address is host:port or a Unix socket such as /dev/log. If it is empty, syslog is disabled.
	Address  string
	Network  string      // udp or tcp; used only with host:port
	TLS      *tls.Config // optional; requires tcp
	RFC5424  bool        // false selects RFC 3164
	Identity string      // the application name in each message
	Facility Facility

	TLSFiles *tlsfiles.Outgoing // if set, replaces TLS for each new connection
}

// Facility is a syslog facility code.
type Facility int

// facilities holds RabbitMQ's facility names, indexed by code.
var facilities = strings.Fields("kern user mail daemon auth syslog lpr news uucp cron authpriv ftp " +
	"ntp audit alert clock local0 local1 local2 local3 local4 local5 local6 local7")

// ParseFacility parses a facility name.
func ParseFacility(name string) (Facility, error) {
	if i := slices.Index(facilities, name); i >= 0 {
		return Facility(i), nil
	}
	return 0, fmt.Errorf("%q is not a syslog facility; use one of: %s", name, strings.Join(facilities, ", "))
}

const (
	syslogLines   = 4096            // maximum number of buffered lines; further lines are dropped and counted
	syslogTimeout = 5 * time.Second // timeout for connecting, and for writing one line
	syslogPause   = time.Second     // delay between attempts
	syslogMost    = 32 << 10        // maximum line size in bytes, so that a line fits in a datagram
)

// syslog sends lines from its own goroutine, so that a slow or unreachable server never blocks logging.
type syslog struct {
	Syslog
	host   string
	dialer hostaddr.Dialer

	record
	lines    chan []byte
	stopping chan struct{}
	stopped  chan struct{}
	conn     net.Conn // used only by the sending goroutine; nil while disconnected
}

// openSyslog returns an output that accepts lines immediately and connects in the background.
func openSyslog(cfg Syslog) *syslog {
	host, _ := os.Hostname()
	s := &syslog{Syslog: cfg, host: cmp.Or(host, "-"), lines: make(chan []byte, syslogLines), stopping: make(chan struct{}), stopped: make(chan struct{})}
	go s.run()
	return s
}

// record passes details of the current log record from a handler to its writer.
type record struct {
	mu    sync.Mutex // held until the record's line is written
	level slog.Level
}

func (r *record) current() *record { return r }

// leveled is a slog.Handler that passes each record's level to the underlying writer. A plain io.Writer would see only bytes.
type leveled struct {
	slog.Handler
	to *record
}

func (h leveled) Handle(ctx context.Context, r slog.Record) error {
	h.to.mu.Lock()
	defer h.to.mu.Unlock()
	h.to.level = r.Level
	return h.Handler.Handle(ctx, r)
}

func (h leveled) WithAttrs(attrs []slog.Attr) slog.Handler {
	return leveled{h.Handler.WithAttrs(attrs), h.to}
}
func (h leveled) WithGroup(name string) slog.Handler { return leveled{h.Handler.WithGroup(name), h.to} }

var errSyslogBehind = errors.New("the syslog server is too slow or unreachable")

// Write queues one formatted log line for sending. It uses the log level that leveled.Handle stored before the call.
func (s *syslog) Write(line []byte) (int, error) {
	select {
	case s.lines <- s.frame(line, time.Now()):
		return len(line), nil
	default:
		return 0, errSyslogBehind
	}
}

// frame adds the syslog header to a line. For stream transports such as TCP, it also adds message framing.
func (s *syslog) frame(line []byte, now time.Time) []byte {
	severity := 7
	switch {
	case s.level >= slog.LevelError:
		severity = 3
	case s.level >= slog.LevelWarn:
		severity = 4
	case s.level >= slog.LevelInfo:
		severity = 6
	}
	line = bytes.TrimSuffix(line, []byte("\n"))
	line = line[:min(len(line), syslogMost)]
	priority, stream := int(s.Facility)*8+severity, s.Network == "tcp" && !s.local()
	if !s.RFC5424 {
		b := fmt.Appendf(nil, "<%d>%s %s %s[%d]: %s", priority, now.Format(time.Stamp), s.host, s.Identity, os.Getpid(), line)
		if stream {
			b = append(b, '\n')
		}
		return b
	}
	b := fmt.Appendf(nil, "<%d>1 %s %s %s %d - - %s", priority, now.Format("2006-01-02T15:04:05.000000Z07:00"), s.host, s.Identity, os.Getpid(), line)
	if stream { // RFC 6587
		b = append(fmt.Appendf(nil, "%d ", len(b)), b...)
	}
	return b
}

func (s *syslog) local() bool { return strings.HasPrefix(s.Address, "/") }

func (s *syslog) run() {
	defer close(s.stopped)
	defer s.hangUp()
	for {
		select {
		case line := <-s.lines:
			for !s.send(line) {
				if wait.Within(syslogPause, s.stopping) {
					return
				}
			}
		case <-s.stopping:
			for len(s.lines) > 0 && s.send(<-s.lines) { // send the remaining lines, because the last lines before an exit matter most
			}
			return
		}
	}
}

// send reports whether the line was sent.
func (s *syslog) send(line []byte) bool {
	if s.conn == nil {
		conn, err := s.dial()
		if err != nil {
			return false
		}
		s.conn = conn
	}
	err := s.conn.SetWriteDeadline(time.Now().Add(syslogTimeout))
	if err == nil {
		_, err = s.conn.Write(line)
	}
	if err != nil {
		s.hangUp()
	}
	return err == nil
}

func (s *syslog) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), syslogTimeout) // a slower lookup continues, and serves the next attempt
	defer cancel()
	switch {
	case s.local():
		return new(net.Dialer).DialContext(ctx, "unixgram", s.Address)
	case s.TLSFiles == nil && s.TLS == nil:
		return s.dialer.DialContext(ctx, s.Network, s.Address)
	}
	host, _, err := net.SplitHostPort(s.Address)
	if err != nil {
		return nil, err
	}
	settings := s.TLS.Clone()
	if s.TLSFiles != nil {
		settings = s.TLSFiles.ForHost(host).Clone()
	}
	settings.ServerName = cmp.Or(settings.ServerName, host)
	socket, err := s.dialer.DialContext(ctx, "tcp", s.Address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(socket, settings)
	if err := conn.HandshakeContext(ctx); err != nil {
		socket.Close()
		return nil, err
	}
	return conn, nil
}

func (s *syslog) hangUp() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// close flushes the buffered lines with a short timeout, so that a slow server cannot delay the exit.
func (s *syslog) close() {
	close(s.stopping)
	wait.Within(syslogPause, s.stopped)
}
