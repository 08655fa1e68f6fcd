package logs

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/ports"
)

// On each transport, the server receives the lines at or above the configured level. Each line has the correct header.
func TestSyslog(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	const stamp, moment = `\w{3} [ \d]\d \d\d:\d\d:\d\d`, `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}(Z|[+-]\d\d:\d\d)`
	old := fmt.Sprintf(`^<%%d>%s %s warren\[%d\]: time=\S+ level=%%s msg=%%s node=n$`, stamp, regexp.QuoteMeta(host), os.Getpid())
	current := fmt.Sprintf(`<%%d>1 %s %s warren %d - - time=\S+ level=%%s msg=%%s node=n$`, moment, regexp.QuoteMeta(host), os.Getpid())
	for _, c := range []struct {
		name string
		cfg  Syslog
		want string
	}{
		{"packets", Syslog{Network: "udp"}, old},
		{"packets of today", Syslog{Network: "udp", RFC5424: true}, "^" + current},
		{"a stream", Syslog{Network: "tcp"}, old},
		{"a stream of today", Syslog{Network: "tcp", RFC5424: true}, `^\d+ ` + current},
		{"a socket", Syslog{Address: "/"}, old},
	} {
		t.Run(c.name, func(t *testing.T) {
			var heard <-chan string
			c.cfg.Address, heard = listen(t, c.cfg)
			c.cfg.Identity, c.cfg.Facility = "warren", 3
			l, err := Open(Config{Syslog: c.cfg, InSyslog: Output{Level: slog.LevelInfo}})
			if err != nil {
				t.Fatal(err)
			}
			if places := l.Places(); len(places) != 1 || places[0] != "<syslog>" {
				t.Errorf("the log goes to %q", places)
			}
			logger := l.Logger().With("node", "n")
			logger.Debug("zero")
			logger.Info("one")
			logger.Error("two")
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			for _, want := range []string{fmt.Sprintf(c.want, 30, "INFO", "one"), fmt.Sprintf(c.want, 27, "ERROR", "two")} {
				if line := <-heard; !regexp.MustCompile(want).MatchString(line) {
					t.Errorf("%s\nwant %s", line, want)
				}
			}
		})
	}
}

// listen starts a syslog server for the transport in cfg.
func listen(t *testing.T, cfg Syslog) (address string, heard <-chan string) {
	t.Helper()
	lines := make(chan string, 10)
	if cfg.Network == "tcp" {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		go func() {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			if in := bufio.NewReader(conn); cfg.RFC5424 {
				for n := 0; ; {
					if _, err := fmt.Fscanf(in, "%d ", &n); err != nil {
						return
					}
					b := make([]byte, n)
					if _, err := in.Read(b); err != nil {
						return
					}
					lines <- fmt.Sprint(n, " ", string(b))
				}
			} else {
				for s := bufio.NewScanner(in); s.Scan(); {
					lines <- s.Text()
				}
			}
		}()
		return ln.Addr().String(), lines
	}
	network, address := "udp", "127.0.0.1:0"
	if cfg.Address == "/" {
		network, address = "unixgram", filepath.Join(t.TempDir(), "log")
	}
	conn, err := net.ListenPacket(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go func() {
		for b := make([]byte, 64<<10); ; {
			n, _, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			lines <- string(b[:n])
		}
	}()
	return conn.LocalAddr().String(), lines
}

// An unreachable server does not block logging, and the dropped lines are counted.
func TestUnreachableSyslogServer(t *testing.T) {
	address, err := ports.Address()
	if err != nil {
		t.Fatal(err)
	}
	l, err := Open(Config{Syslog: Syslog{Address: address, Network: "tcp"}})
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	for range syslogLines + 10 {
		l.Logger().Info("x")
	}
	if lost := l.outs[0].(output).lost.Load(); lost < 9 || lost > 10 { // 10 lines overflow the buffer, or 9 if the sending goroutine has already taken one
		t.Errorf("%d lines are lost, want 9 or 10", lost)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); testtier.Long && took > syslogTimeout {
		t.Errorf("it took %v", took)
	}
}

func TestFacilities(t *testing.T) {
	if f, err := ParseFacility("local7"); f != 23 || err != nil {
		t.Errorf("local7 is %d, %v", f, err)
	}
	if _, err := ParseFacility("loud"); err == nil || !strings.Contains(err.Error(), "local0") {
		t.Error(err)
	}
}
