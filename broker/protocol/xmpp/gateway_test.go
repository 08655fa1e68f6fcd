package xmpp

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

func TestGatewayReconnects(t *testing.T) {
	run(t, func(r *rig) {
		r.start()
		for range 3 {
			(<-r.streams).send(`<stream:error><conflict xmlns='%s'/></stream:error>`, stanza.NSStreamErrors)
		}
		if r.announced.Load() || !r.logged("another connection holds the domain") {
			r.t.Error("a conflict counts as a connection, or is not in the log")
		}
		for _, end := range []func(*stream){
			func(s *stream) { s.nc.Close() },
			func(s *stream) { s.send(stanza.Footer) },
			func(s *stream) { s.send("<!DOCTYPE a>") },
			func(s *stream) { s.holdPings() },
			func(s *stream) { r.broker.Close(r.broker.Connections("")[0].Name, "closed by an operator") },
		} {
			s := r.connect()
			time.Sleep(10 * pingTimeout)
			if !r.announced.Load() || len(r.broker.Connections("")) != 1 {
				r.t.Fatal("an idle gateway is not connected")
			}
			end(s)
			s.awaitClose()
			if r.announced.Load() || r.broker.Open() != 0 {
				r.t.Fatal("the gateway still counts as connected")
			}
		}
		r.connect()
	})
}

func TestFailureToConnectIsExplained(t *testing.T) {
	for want, change := range map[string]func(*rig){
		"check that xmpp.secret equals": func(r *rig) { r.cfg.Secret = secret + "?" },
		"cannot act as xmpp.user":       func(r *rig) { r.cfg.User = "nobody" },
		"vhost other not found":         func(r *rig) { r.cfg.VHost = "other" },
		"did not complete within":       func(*rig) {},
	} {
		run(t, func(r *rig) {
			change(r)
			r.start()
			time.Sleep(time.Minute)
			if !r.logged(want) || r.announced.Load() {
				r.t.Errorf("the log lacks %q", want)
			}
		})
	}
}

func TestServerCertificateIsVerified(t *testing.T) {
	for _, trusted := range []bool{true, false} {
		run(t, func(r *rig) {
			ca := tlstest.NewCA(r.t)
			r.serverTLS = &tls.Config{Certificates: []tls.Certificate{ca.Sign(r.t, "localhost")}}
			if !trusted {
				ca = tlstest.NewCA(r.t)
			}
			r.host.TLS = func() (*tls.Config, error) { return &tls.Config{RootCAs: ca.Roots(), ServerName: "localhost"}, nil }
			r.start()
			if trusted {
				r.connect()
			}
			if r.logged("failed to verify certificate") == trusted || (trusted && r.broker.Connections("")[0].TLS == nil) {
				r.t.Errorf("trusted: %t, connections: %+v", trusted, r.broker.Connections(""))
			}
		})
	}
}

func TestElection(t *testing.T) {
	run(t, func(r *rig) {
		r.standing.Store(&Standing{})
		r.start()
		for _, excluded := range []Standing{{Majority: true}, {Eligible: true}, {Eligible: true, Majority: true, PeerConnected: true, Outranked: true}} {
			r.standing.Store(&excluded)
			time.Sleep(time.Minute)
			r.standing.Store(&Standing{Eligible: true, Majority: true, Rank: 2})
			time.Sleep(rankDelay)
			if len(r.streams) > 0 {
				r.t.Fatalf("the gateway connected out of turn after %+v", excluded)
			}
			s := r.connect()
			r.standing.Store(&Standing{Eligible: true, Majority: true, PeerConnected: true}) // this node ranks first, so the connected peer is the one that must disconnect
			time.Sleep(time.Minute)
			if !r.announced.Load() {
				r.t.Fatal("the gateway yielded to a node of higher rank")
			}
			r.standing.Store(&excluded)
			s.awaitClose()
		}
	})
}

func TestOrderlyDisconnectAcknowledgesSentDeliveries(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		s.holdPings()
		r.put(alice, "1")
		r.broker.Close(r.broker.Connections("")[0].Name, "maintenance")
		s.expect("<body>1<")
		r.put(alice, "2")
		s.releasePings()
		s.expect()
		s.awaitClose()
		r.expectQueue(alice, 1, 0)
	})
}

func TestAllowList(t *testing.T) {
	list := must(ParseAllowList("Alice@Example.org, *@example.net"))
	for text, want := range map[string]bool{alice + "/pc": true, "bob@example.org": false, "bob@example.net": true, "bob@sub.example.net": false, "example.net": false} {
		if j := must(stanza.ParseJID(text)); list.allows(j) != want || !(AllowList{"*"}).allows(j) || AllowList(nil).allows(j) {
			t.Errorf("%s: want %t", text, want)
		}
	}
	for _, text := range []string{"example.org", alice + "/pc", "a*@example.org", "*@*.org", "@"} {
		if _, err := ParseAllowList(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
