//go:build system

package stream

import (
	"net"
	"slices"
	"strings"

	. "github.com/warrenmq/warren/test/streamclient"
)

// beforeLogin connects, and performs the handshake up to SaslAuthenticate.
func (s *script) beforeLogin() *peer {
	p := s.dial("a")
	p.must(PeerProperties, Map{})
	p.must(SaslHandshake)
	return p
}

// beforeOpen connects, and performs the handshake up to Open.
func (s *script) beforeOpen(frameMax, heartbeat uint32) *peer {
	p := s.beforeLogin()
	p.must(SaslAuthenticate, "PLAIN", Plain("guest", "guest"))
	p.expect(Tune)
	p.send(Tune, frameMax, heartbeat)
	return p
}

func properties(f *Frame) map[string]string {
	all := map[string]string{}
	for _, pair := range List(f, func() [2]string { return [2]string{f.Text(), f.Text()} }) {
		all[pair[0]] = pair[1]
	}
	return all
}

var connectionScenarios = []scenario{
	{"handshake", func(s *script) {
		for _, tune := range []Key{Tune, Tune | Response} {
			a := s.dial("a")
			a.call(PeerProperties, Map{"product", "test"})
			a.call(SaslHandshake)
			a.call(SaslAuthenticate, "PLAIN", Plain("guest", "guest"))
			a.expect(Tune)
			a.send(tune, uint32(1<<20), uint32(60))
			a.call(Open, "/")
			a.send(Heartbeat)
			a.call(Close, OK, "done")
		}
	}},
	{"version enables the features of the official clients", func(s *script) {
		version := properties(s.dial("a").must(PeerProperties, Map{}))["version"]
		s.Notef("version is 4.x.y: %t", strings.HasPrefix(version, "4.") && strings.Count(version, ".") == 2)
	}},
	{"advertised address", func(s *script) {
		a := s.beforeOpen(1<<20, 0)
		open := properties(a.must(Open, "/"))
		address := net.JoinHostPort(open["advertised_host"], open["advertised_port"])
		s.Notef("Open advertises the listener: %t", address == a.RemoteAddr().String())
		a.must(Create, "$s", Map{})
		f, err := a.Call(Metadata, []string{s.Expand("$s")})
		s.Check(err)
		brokers := List(f, func() string { f.Uint16(); return net.JoinHostPort(f.Text(), show(f.Uint32())) })
		s.Notef("Metadata has the same address: %t", slices.Contains(brokers, address))
	}},
	{"wrong password", func(s *script) {
		s.User("$u", "", "", "")
		a := s.beforeLogin()
		s.Check(a.Send(SaslAuthenticate, uint32(77), "PLAIN", Plain(s.Expand("$u"), "wrong")))
		a.expect(SaslAuthenticate | Response)
	}},
	{"unknown mechanism", func(s *script) { s.beforeLogin().call(SaslAuthenticate, "NONE", []byte("x")) }},
	{"malformed PLAIN data", func(s *script) { s.beforeLogin().call(SaslAuthenticate, "PLAIN", []byte("x")) }},
	{"unknown virtual host", func(s *script) { s.beforeOpen(1<<20, 0).call(Open, "$missing") }},
	{"command before the login", func(s *script) {
		a := s.dial("a")
		a.call(Create, "$s", Map{})
		s.connect("b").call(Metadata, []string{"$s"})
	}},
	{"second login", func(s *script) {
		a := s.connect("a")
		a.call(SaslAuthenticate, "PLAIN", Plain("guest", "guest"))
		a.outcome()
		s.connect("b").call(SaslAuthenticate, "ANONYMOUS", []byte{})
		s.connectAs("c", "", "", "").call(SaslAuthenticate, "PLAIN", Plain("guest", "guest"))
	}},
	{"second login after a revocation", func(s *script) {
		s.withStream()
		b := s.connectAs("b", "", ".*", ".*")
		b.call(DeclarePublisher, uint8(0), "", "$s")
		b.subscribe(0, First, 1)
		s.Change("PUT", "permissions/%2F/$b", `{"configure":"","write":"","read":""}`)
		b.must(SaslAuthenticate, "PLAIN", Plain(s.Expand("$b"), "secret"))
		b.expect(MetadataUpdate)
		b.publish(0, message(1, "x"))
		b.call(Unsubscribe, uint8(0))
	}},
	{"command versions", func(s *script) {
		a := s.withStream()
		a.chunks("x")
		for id := range uint8(2) {
			a.subscribe(id, First, 1)
			f, c := a.chunk()
			s.Notef("Deliver version %d, committed chunk %d", f.Version, c.Committed)
			if id == 0 {
				a.call(ExchangeCommandVersions, uint32(1), Deliver, uint16(1), uint16(2))
			}
		}
	}},
	{"heartbeats", func(s *script) {
		a := s.beforeOpen(1<<20, 1)
		a.must(Open, "/")
		a.expect(Heartbeat)
	}},
	{"unknown command", func(s *script) {
		a := s.connect("a")
		a.send(Key(99), uint32(1))
		a.outcome()
	}},
	{"unknown command version", func(s *script) {
		a := s.connect("a")
		s.Check(a.SendVersion(Delete, 9, uint32(77), "s"))
		a.outcome()
	}},
	{"truncated command", func(s *script) {
		a := s.connect("a")
		a.send(Delete, uint32(77), uint16(50), Raw("s"))
		a.outcome()
	}},
	{"command with trailing bytes", func(s *script) {
		a := s.connect("a")
		a.send(Delete, uint32(77), "$s", Raw("x"))
		a.outcome()
	}},
	{"empty frame", func(s *script) {
		a := s.connect("a")
		a.raw(uint32(0))
		a.outcome()
	}},
	{"frame above the negotiated size", func(s *script) {
		s.withStream()
		a := s.beforeOpen(10000, 0)
		a.must(Open, "/")
		a.must(DeclarePublisher, uint8(0), "", "$s")
		a.publish(0, message(1, strings.Repeat("x", 20000)))
	}},
	{"ResolveOffsetSpec", func(s *script) { s.withStream().call(ResolveOffsetSpec, "$s", Offset(0), Map{}) }},
}
