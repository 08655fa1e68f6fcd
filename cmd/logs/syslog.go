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
	"strings"
	"sync"
	"time"
)

// Syslog is a server that takes the log.
type Syslog struct {
	// Address is host:port, or the path of a Unix socket as in /dev/log; "": there is none.
	Address  string
	Network  string      // of host:port: udp or tcp
	TLS      *tls.Config // over tcp; nil: none
	RFC5424  bool        // else the older RFC 3164
	Identity string      // what it knows the node by
	Facility Facility
}

// Facility is what kind of program speaks.
type Facility int

// facilities are in the order of their numbers, under RabbitMQ's names.
var facilities = strings.Fields("kern user mail daemon auth syslog lpr news uucp cron authpriv ftp ntp audit alert clock local0 local1 local2 local3 local4 local5 local6 local7")

// ParseFacility reads the name of one.
func ParseFacility(name string) (Facility, error) {
	for i, known := range facilities {
		if name == known {
			return Facility(i), nil
		}
	}
	return 0, fmt.Errorf("%q is not a syslog facility; use one of: %s", name, strings.Join(facilities, ", "))
}

const (
	syslogLines   = 4096            // that wait; while there are more, new ones are lost, and counted
	syslogTimeout = 5 * time.Second // for a connection, and for one line
	syslogPause   = time.Second     // between attempts
	syslogMost    = 32 << 10        // bytes of a line, which must fit into a packet
)

// syslog sends lines. They are handed to a goroutine, so that a server that is slow or away holds up
// nobody who writes to the log.
type syslog struct {
	Syslog
	host string

	record
	lines    chan []byte
	stopping chan struct{}
	stopped  chan struct{}
	conn     net.Conn // the goroutine's; nil while there is none
}

// openSyslog takes lines at once, as a log must, until close.
func openSyslog(cfg Syslog) *syslog {
	host, _ := os.Hostname()
	s := &syslog{Syslog: cfg, host: cmp.Or(host, "-"), lines: make(chan []byte, syslogLines), stopping: make(chan struct{}), stopped: make(chan struct{})}
	go s.run()
	return s
}

// record is what a writer has to know of the record whose line it is given.
type record struct {
	mu    sync.Mutex // from the record to its line
	level slog.Level
}

func (r *record) current() *record { return r }

// leveled tells a writer of a record's level, which Write does not see.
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

// Write takes a line of the record that leveled handles.
func (s *syslog) Write(line []byte) (int, error) {
	select {
	case s.lines <- s.frame(line, time.Now()):
		return len(line), nil
	default:
		return 0, errSyslogBehind
	}
}

// frame puts the header before a line, and ends it where the network does not.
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
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		select {
		case line := <-s.lines:
			for !s.send(line) {
				pause.Reset(syslogPause)
				select {
				case <-pause.C:
				case <-s.stopping:
					return
				}
			}
		case <-s.stopping:
			for len(s.lines) > 0 && s.send(<-s.lines) { // what was said last matters most
			}
			return
		}
	}
}

// send tells whether a line has gone.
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
	d := &net.Dialer{Timeout: syslogTimeout}
	switch {
	case s.local():
		return d.Dial("unixgram", s.Address)
	case s.TLS != nil:
		return tls.DialWithDialer(d, "tcp", s.Address, s.TLS)
	}
	return d.Dial(s.Network, s.Address)
}

func (s *syslog) hangUp() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// close sends what waits, for a moment: the process must end though the server is slow or away.
func (s *syslog) close() {
	close(s.stopping)
	select {
	case <-s.stopped:
	case <-time.After(syslogPause):
	}
}
