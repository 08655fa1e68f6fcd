package hostaddr

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// fake is a machine whose records and addresses are lists such as "10.0.0.1 172.17.0.1@docker0". Without records, lookups fail.
type fake struct {
	records, assigned string
	delay             time.Duration
}

func (f *fake) machine() Machine {
	return Machine{
		Resolve: func(context.Context, string) (ips []netip.Addr, _ error) {
			time.Sleep(f.delay)
			if f.records == "" || f.records == "deleted" {
				return nil, &net.DNSError{Err: "failed", IsNotFound: f.records != ""}
			}
			for ip := range strings.FieldsSeq(f.records) {
				ips = append(ips, netip.MustParseAddr(ip))
			}
			return ips, nil
		},
		Assigned: func() (all []Assigned, _ error) {
			for a := range strings.FieldsSeq(f.assigned) {
				ip, name, _ := strings.Cut(a, "@")
				all = append(all, Assigned{netip.MustParseAddr(ip), name})
			}
			return all, nil
		},
	}
}

func TestHostFollowsOnlyUsableAddresses(t *testing.T) {
	const old, next, both, bridge = "10.0.0.1", "10.0.0.2", "10.0.0.2 10.0.0.1", " 172.17.0.1@docker0"
	for name, c := range map[string]struct {
		host, before, after, records, want string
		gone                               bool
	}{
		"the record and the interface change":    {"n1", old, next, next, next, false},
		"the old address stays assigned":         {"n1", old, both, next, next, false},
		"the record changes first":               {"n1", old, old, next, old, false},
		"the interface changes first":            {"n1", old, next, old, old, true},
		"the records rotate":                     {"n1", old, both, both, old, false},
		"the old record remains":                 {"n1", old, next, both, next, false},
		"the resolver fails":                     {"n1", old, old, "", old, false},
		"the resolver answers with loopback":     {"n1", old, old, "127.0.1.1", old, false},
		"only the IPv6 query is answered":        {"n1", old, old + " fd00::1", "fd00::1", old, false},
		"behind NAT":                             {"n1", bridge, bridge, next, next, false},
		"a fixed address behind NAT":             {old, bridge, bridge, "", old, false},
		"a fixed address is gone":                {old, old, next, "", old, true},
		"a detected address is replaced":         {"", old + bridge, bridge + " " + next, "", next, false},
		"a detected address gets a neighbor":     {"", old, both, "", old, false},
		"a detected address awaits its new one":  {"", old + bridge, "fd00::1" + bridge, "", old, true},
		"a detected address's device is swapped": {"", old + bridge, bridge + " " + next + "@eth1", "", next, false},
	} {
		f := &fake{records: old, assigned: c.before}
		h, err := f.machine().Find(t.Context(), c.host)
		if err != nil {
			t.Fatal(err)
		}
		f.records, f.assigned = c.records, c.after
		if err := h.Check(t.Context()); h.IP().String() != c.want || h.Gone() != c.gone {
			t.Errorf("%s: %s, gone %t, error %v; want %s, gone %t", name, h.IP(), h.Gone(), err, c.want, c.gone)
		}
	}
}

type fakeSocket struct {
	at    net.Addr
	conns chan net.Conn
}

func (s *fakeSocket) Addr() net.Addr { return s.at }
func (s *fakeSocket) Close() error   { close(s.conns); return nil }

func (s *fakeSocket) Accept() (net.Conn, error) {
	if conn, open := <-s.conns; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestListenerFollowsItsNameEvenAfterReopening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{records: "10.0.0.1", assigned: "10.0.0.1"}
		var last *fakeSocket
		ls := &Listeners{Machine: f.machine(), Logger: slog.New(slog.DiscardHandler), Open: func(addr string) (net.Listener, error) {
			last = &fakeSocket{net.TCPAddrFromAddrPort(netip.MustParseAddrPort(strings.Replace(addr, "n1", f.records, 1))), make(chan net.Conn)}
			return last, nil
		}}
		fixed, _ := ls.Listen("10.0.0.1:1")
		addr := "n1:2"
		for _, ip := range []string{"10.0.0.2", "10.0.0.3"} {
			ln, _ := ls.Listen(addr)
			var configured net.Listener
			if err := ln.(*listener).ConfigureSockets(func(s net.Listener) error { configured = s; return nil }); err != nil {
				t.Fatal(err)
			}
			kept, accepted := ln.Addr(), make(chan error)
			go func() { _, err := ln.Accept(); accepted <- err }()
			synctest.Wait()
			f.records, f.assigned = ip, ip
			ls.check(t.Context())
			last.conns <- nil
			if addr = kept.String(); <-accepted != nil || addr != ip+":2" || last.at.String() != addr || configured != last {
				t.Errorf("after the move to %s, the listener reports %s and is bound to %s", ip, addr, last.at)
			}
			ln.Close()
		}
		if gone := ls.Gone(); !slices.Equal(gone, []string{"10.0.0.1"}) || fixed.Addr().String() != "10.0.0.1:1" {
			t.Errorf("gone: %q; the fixed listener is at %s", gone, fixed.Addr())
		}
	})
}

func TestDialerOutlastsTheResolver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failover, silent = 5 * time.Second, "10.9.9.9"
		f, server := &fake{delay: failover}, ""
		d := &Dialer{Timeout: time.Second, machine: f.machine(), connect: func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr == silent+":1" {
				<-ctx.Done()
			}
			if addr != server+":1" || ctx.Err() != nil {
				return nil, errors.New("no connection")
			}
			return new(net.TCPConn), nil
		}}
		for _, step := range []struct {
			name, records, server string
			takes                 time.Duration
			fails                 bool
		}{
			{"the first lookup is slower than the timeout", "10.0.0.1", "10.0.0.1", failover, false},
			{"the server has moved", "10.0.0.2", "10.0.0.2", failover, false},
			{"the resolver fails", "", "10.0.0.2", headStart, false},
			{"the record is being deleted", "deleted", "10.0.0.2", headStart, false},
			{"the record is back, but the caller gives up", silent + " 10.0.0.2", "10.0.0.2", time.Second, true},
			{"the first address is silent", silent, "10.0.0.2", 2 * headStart, false},
			{"the only address is silent", silent, "10.0.0.2", time.Second, true},
		} {
			f.records, server = step.records, step.server
			began := time.Now()
			if _, err := d.DialContext(t.Context(), "tcp", "server:1"); (err != nil) != step.fails || time.Since(began) != step.takes {
				t.Errorf("%s: error %v after %v, want %v", step.name, err, time.Since(began), step.takes)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
		}
	})
}
