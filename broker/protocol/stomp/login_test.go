package stomp

import (
	"crypto/tls"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

func webSocket(credentials *auth.Credentials) func(*listener.Conn) {
	return func(c *listener.Conn) { c.WebSocket, c.Credentials = true, credentials }
}

// users installs an authenticator for guest and alice, whose passwords are both "guest".
func (r *rig) users(loopback ...string) {
	hash := auth.HashPassword("guest", [4]byte{})
	r.coreCfg.Authenticator = auth.New(auth.Config{
		User: func(name string) (auth.User, bool) {
			return auth.User{Name: name, PasswordHash: hash}, name == "guest" || name == "alice"
		},
		Permission:    func(string, string) (auth.Permission, bool) { return r.Permission, true },
		VHost:         func(name string) bool { return name == "/" },
		Mechanisms:    []string{auth.AMQPlain}, // STOMP ignores the configured mechanisms
		CertLogin:     auth.CertLogin{From: auth.CommonName},
		LoopbackUsers: loopback,
	})
}

func TestLogin(t *testing.T) {
	certificate := func(name string) func(*rig) {
		leaf := tlstest.NewCA(t).Sign(t, name).Leaf
		state := &tls.ConnectionState{}
		state.PeerCertificates = append(state.PeerCertificates, leaf)
		state.VerifiedChains = append(state.VerifiedChains, state.PeerCertificates)
		return func(r *rig) { r.cfg.SSLCertLogin, r.accept = true, func(c *listener.Conn) { c.TLS = state } }
	}
	httpAuth := func(on bool, credentials *auth.Credentials) func(*rig) {
		return func(r *rig) { r.cfg.UseHTTPAuth, r.accept = on, webSocket(credentials) }
	}
	alice := &auth.Credentials{User: "alice", Password: "guest"}
	for _, c := range []struct {
		name    string
		setup   func(*rig)
		headers string
		want    string // expected user and credential source, or a substring of the expected error
	}{
		{"the default user", nil, "", "guest config"},
		{"headers", nil, "|login:alice|passcode:guest", "alice stomp_headers"},
		{"1.0 trims them", nil, "|login: alice|passcode: guest", "alice stomp_headers"},
		{"the default password is for the default user", nil, "|login:guest", "guest stomp_headers"},
		{"and for no other", nil, "|login:alice", "Access refused for user 'alice'"},
		{"no default user", func(r *rig) { r.cfg.DefaultUser = "" }, "", "Missing login or passcode header(s)"},
		{"the loopback rule", func(r *rig) { r.users("guest") }, "", "non-loopback access denied"},
		{"a certificate", certificate("alice"), "", "alice ssl"},
		{"an unknown certificate is not the default user", certificate("mallory"), "", "client certificate"},
		{"headers override a certificate", certificate("alice"), "|login:guest|passcode:guest", "guest stomp_headers"},
		{"HTTP credentials override headers", httpAuth(true, alice), "|login:guest|passcode:guest", "alice config"},
		{"without them the default user applies", httpAuth(true, nil), "|login:alice|passcode:guest", "guest config"},
		{"they need use_http_auth", httpAuth(false, alice), "", "guest config"},
		{"the default vhost", func(r *rig) { r.cfg.DefaultVHost = "other" }, "", "Virtual host 'other' access denied"},
		{"an invalid heart-beat", nil, "|heart-beat:1000", "'heart-beat' must be two numbers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.users()
				if c.setup != nil {
					c.setup(r)
				}
				a := r.dial()
				a.send("CONNECT" + c.headers)
				list := r.broker.Connections("")
				if len(list) == 0 {
					a.expectLast("ERROR|message:Bad CONNECT||" + c.want)
					return
				}
				if got := list[0].User + " " + list[0].Details["auth_mechanism"].(string); got != c.want {
					t.Errorf("logged in as %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestFailedLoginSendsErrorThenDelaysClose(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, began := r.dial(), time.Now()
		a.send("CONNECT|login:guest|passcode:wrong", "CONNECT|login:guest|passcode:guest")
		a.expect("ERROR|message:Bad CONNECT")
		a.expectNothing()
		if _, open := <-a.frames; open || time.Since(began) < auth.LoginPenalty {
			t.Errorf("after %v: open is %t", time.Since(began), open)
		}
	})
}

func TestImplicitConnect(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.ImplicitConnect = true
		a := r.dial()
		a.send("SEND|destination:/queue/q|receipt:1||body")
		a.expect("RECEIPT|receipt-id:1")
		r.accept = webSocket(nil)
		b := r.dial()
		b.send("SEND|destination:/queue/q")
		b.expectLast("ERROR|message:Illegal command")
	})
}

func TestSettingsOfAConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.HideServerInfo, r.cfg.DefaultNackRequeue, r.cfg.DefaultTopicExchange = true, false, "amq.direct"
		a := r.dial()
		a.send("CONNECT|accept-version:1.2", "SUBSCRIBE|id:1|destination:/topic/k|ack:client", "SEND|destination:/topic/k")
		a.expect("CONNECTED|server:")
		a.send("NACK|id:" + a.expect("MESSAGE|destination:/exchange/amq.direct/k").Header("ack"))
		a.expectNothing()
		a.send("CONNECT")
		a.expectLast("ERROR|message:Illegal command")
	})
}

func TestConnectionLimits(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxConnections, r.cfg.MaxWebConnections, r.coreCfg.MaxConnections = 1, 5, 2
		refused := func(text string) {
			c := r.dial()
			c.send("CONNECT")
			c.expectLast("ERROR|message:Bad CONNECT||" + text)
		}
		a := r.connect()
		refused("stomp.max_connections (1)")
		a.send("DISCONNECT")
		r.connect()
		r.accept = webSocket(nil)
		r.connect()
		refused("node connection limit (2)")
		if list := r.broker.Connections(""); list[0].Protocol != "STOMP 1.2" || list[1].Protocol != "Web STOMP 1.2" {
			t.Errorf("listed %q and %q", list[0].Protocol, list[1].Protocol)
		}
	})
}

func TestConnectionLimitsAreCountedAsRefusals(t *testing.T) {
	for key, limit := range map[string]func(*rig){
		"stomp.max_connections":     func(r *rig) { r.cfg.MaxConnections = 1 },
		"web_stomp.max_connections": func(r *rig) { r.cfg.MaxWebConnections, r.accept = 1, webSocket(nil) },
		"node connection limit":     func(r *rig) { r.cfg.MaxConnections, r.coreCfg.MaxConnections = 1, 1 },
	} {
		run(t, func(t *testing.T, r *rig) {
			limit(r)
			r.connect()
			c := r.dial()
			c.send("CONNECT")
			c.expectLast("ERROR|message:Bad CONNECT||" + key)
			got := r.broker.Config().Stats.Refusals.Recent()
			if len(got) != 1 || got[0].Reason != "connection_limit" || got[0].Count != 1 {
				t.Errorf("%s: counted %+v", key, got)
			}
		})
	}
}

func TestFrameSizeLimits(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxFrameSizeUnauthenticated, r.cfg.MaxFrameSize = 300, 1000
		a := r.dial()
		a.send("CONNECT|login:" + strings.Repeat("x", 300))
		a.expectLast("ERROR|message:Frame too large||300 bytes")
		b := r.connect()
		b.send("SEND|destination:q|receipt:1||"+strings.Repeat("x", 900), "SEND|destination:q|receipt:2|content-length:1000")
		b.expect("RECEIPT|receipt-id:1")
		b.expectLast("ERROR|message:Frame too large|receipt-id:2||1000 bytes")
	})
}

func TestSlowLoginTimesOut(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.dial()
		for range 9 {
			must(io.WriteString(a.Conn, "C"))
			time.Sleep(time.Second)
		}
		a.expectNothing()
		time.Sleep(time.Second)
		a.expectLast("ERROR|message:Bad CONNECT||within 10s")
	})
}

func TestIncompleteFrameTimesOut(t *testing.T) {
	for _, c := range []struct{ heartbeat, trickle string }{{"0,0", ""}, {"0,0", "x"}, {"10000,0", "\n"}} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect("heart-beat:" + c.heartbeat)
			must(io.WriteString(a.Conn, "SEND\ndestination:q\n\n"))
			for range 5 {
				time.Sleep(10 * time.Second)
				must(io.WriteString(a.Conn, c.trickle))
			}
			a.expectNothing()
			time.Sleep(11 * time.Second)
			if n := r.broker.Open(); n != 0 {
				t.Fatalf("%q: the connection is still open", c)
			}
			a.expectLast("ERROR|message:Frame timeout")
		})
	}
}

func TestSlowClientThatMakesProgressStaysConnected(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		const begin = "SEND\ndestination:q\n\n"
		chunk := strings.Repeat("x", 16<<10)
		for _, part := range []string{begin, "\x00" + begin, "\x00" + begin, chunk, chunk, chunk, "\x00"} {
			must(io.WriteString(a.Conn, part))
			time.Sleep(50 * time.Second)
		}
		time.Sleep(time.Hour)
		a.expectNothing()
		if n := r.ready("q"); n != 3 {
			t.Errorf("the queue has %d messages, want 3", n)
		}
	})
}

func TestHeartbeats(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect("heart-beat:1000,0")
		for range 10 {
			time.Sleep(2 * time.Second)
			must(io.WriteString(a.Conn, "\n"))
		}
		a.expectNothing()
		time.Sleep(3 * time.Second)
		a.expectLast("ERROR|message:Heartbeat timeout")

		b := r.dialRaw()
		must(b.Connect("heart-beat:0,2000"))
		for range 10 {
			if err := b.Conn.SetReadDeadline(time.Now().Add(time.Second + 1)); err != nil {
				t.Fatal(err)
			}
			must(b.Conn.Read(make([]byte, 1)))
		}
	})
}

func TestALoginWithTwoReadingsCountsOnce(t *testing.T) {
	for _, c := range []struct {
		frame, reply string
		want         auth.Tally
	}{
		{`CONNECT|passcode:a:b`, "CONNECTED", auth.Tally{Succeeded: 1}},
		{`CONNECT|passcode:a\cb`, "CONNECTED", auth.Tally{Succeeded: 1}},
		{`STOMP|passcode:a\cb`, "CONNECTED", auth.Tally{Succeeded: 1}},
		{`CONNECT|passcode:wrong\c`, "ERROR", auth.Tally{Failed: 1}},
	} {
		run(t, func(t *testing.T, r *rig) {
			attempts := new(auth.Attempts)
			r.coreCfg.Authenticator = auth.New(auth.Config{
				User: func(name string) (auth.User, bool) {
					return auth.User{Name: name, PasswordHash: auth.HashPassword("a:b", [4]byte{})}, name == "alice"
				},
				Permission: func(string, string) (auth.Permission, bool) { return r.Permission, true },
				VHost:      func(name string) bool { return name == "/" },
				Attempts:   attempts,
			})
			client := r.dial()
			client.send(c.frame + "|login:alice|accept-version:1.2")
			client.expect(c.reply)
			if got := attempts.Protocols(); len(got) != 1 || got[0].Tally != c.want {
				t.Errorf("%s: counted %+v, want %+v", c.frame, got, c.want)
			}
		})
	}
}
