package endpoints

import (
	"crypto/tls"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/cmd/plugins/runner"
)

type fakeGossip struct{ announced string }

func (*fakeGossip) Members() []membership.Member {
	return []membership.Member{
		{Name: "self", Alive: true, GossipAddr: "10.0.0.1:7946"},
		{Name: "other", Alive: true, StreamAddr: "10.0.0.2:5552", StreamTLSAddr: "10.0.0.2:5551"},
		{Name: "down", StreamAddr: "10.0.0.3:5552", StreamTLSAddr: "10.0.0.3:5551"},
		{Name: "without", Alive: true},
		{Name: "private", Alive: true, StreamAddr: "127.0.0.1:5552"},
	}
}

func (g *fakeGossip) SetStreamAddrs(plain, secure string) error {
	g.announced = plain + " " + secure
	return nil
}

func tcpAddr(text string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(text)) }

type connAt struct {
	net.Conn
	local string
}

func (c connAt) LocalAddr() net.Addr { return tcpAddr(c.local) }

func listening() []runner.Listening {
	return []runner.Listening{
		{Port: &runner.Port{Plugin: plugins.MQTT}, Addr: tcpAddr("[::]:1883")},
		{Port: &runner.Port{Plugin: plugins.Stream}, Addr: tcpAddr("[::]:5552")},
		{Port: &runner.Port{Plugin: plugins.Stream, TLS: new(tlsfiles.Files)}, Addr: tcpAddr("[::]:5551")},
	}
}

func TestAdvertisedStreamAddresses(t *testing.T) {
	named, unnamed := &tls.ConnectionState{ServerName: "mq.example.org"}, new(tls.ConnectionState)
	for _, c := range []struct {
		name          string
		plain, secure Address
		local         string
		tls           *tls.ConnectionState
		want          string // this node's address, and then another node's
		announced     string
	}{
		{name: "the cluster's network", local: "10.0.0.1:5552", want: "10.0.0.1:5552 10.0.0.2:5552"},
		{name: "a tunnel", local: "127.0.0.1:5552", want: "127.0.0.1:5552 127.0.0.1:5552"},
		{name: "the PROXY protocol", local: "192.0.2.1:80", want: "192.0.2.1:80 192.0.2.1:80"},
		{name: "TLS with a server name", local: "10.0.0.1:5551", tls: named, want: "mq.example.org:5551 mq.example.org:5551"},
		{name: "TLS without a server name", local: "10.0.0.1:5551", tls: unnamed, want: "10.0.0.1:5551 10.0.0.2:5551"},
		{name: "a host and the PROXY protocol", plain: Address{Host: "n1"}, local: "192.0.2.1:80", want: "n1:5552 10.0.0.2:5552", announced: "n1:5552 n1:5551"},
		{name: "a port", plain: Address{Port: 80}, local: "10.0.0.1:5552", want: "10.0.0.1:80 10.0.0.2:5552", announced: "[::]:80 [::]:5551"},
		{name: "TLS with the plain host", plain: Address{"n1", 80}, local: "10.0.0.1:5551", tls: named, want: "n1:5551 10.0.0.2:5551", announced: "n1:80 n1:5551"},
		{name: "a TLS address", secure: Address{"s1", 443}, local: "10.0.0.1:5551", tls: named, want: "s1:443 10.0.0.2:5551", announced: "[::]:5552 s1:443"},
	} {
		gossip := new(fakeGossip)
		s := StreamAddresses{Name: "self", Plain: c.plain, TLS: c.secure, Gossip: gossip}
		err := s.announce(listening, func() bool { return false })
		if c.announced == "" {
			c.announced = "[::]:5552 [::]:5551"
		}
		if err != nil || gossip.announced != c.announced {
			t.Errorf("%s: announced %q, %v; want %q", c.name, gossip.announced, err, c.announced)
		}
		of := func(node string) string {
			host, port := s.Advertise(&listener.Conn{Conn: connAt{local: c.local}, TLS: c.tls}, node)
			return Address{host, port}.String()
		}
		if got := of("") + " " + of("other"); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
		standsIn := []string{"self", "down", "without", "unknown"}
		if c.plain.Host == "" {
			standsIn = append(standsIn, "private")
		}
		for _, node := range standsIn {
			if of(node) != of("") {
				t.Errorf("%s: node %s is advertised at %s, want this node's address", c.name, node, of(node))
			}
		}
		err = s.announce(listening, func() bool { return true })
		if err != nil || strings.TrimSpace(gossip.announced) != "" {
			t.Errorf("%s: a suspended node announced %q, %v", c.name, gossip.announced, err)
		}
	}
}

// The JavaScript client sends no server name, but verifies the certificate against the advertised host.
func TestATLSClientWithoutAServerNameGetsTheNameInTheCertificate(t *testing.T) {
	dir := t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	tlstest.NewCA(t).Write(t, files, "server", time.Now()) // for localhost
	open := listening()
	open[2].TLS = &files
	s := StreamAddresses{Name: "self", Gossip: new(fakeGossip)}
	if err := s.announce(func() []runner.Listening { return open }, func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	for local, want := range map[string]string{"127.0.0.1:5551": "localhost", "10.0.0.1:5551": "10.0.0.2"} {
		got, _ := s.Advertise(&listener.Conn{Conn: connAt{local: local}, TLS: new(tls.ConnectionState)}, "other")
		if got != want {
			t.Errorf("a client of %s is sent to %s, want %s", local, got, want)
		}
	}
}
