package mqtt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topology"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func login(user, password string) packet.Connect {
	return packet.Connect{ClientID: "c", CleanStart: true, HasUser: user != "", User: user, HasPassword: password != "", Password: password}
}

func TestRefusedConnects(t *testing.T) {
	for _, tc := range []struct {
		name    string
		version packet.Version
		connect packet.Connect
		prepare func(*rig)
		want    string
	}{
		{"wrong password", v3, login("guest", "wrong"), nil, "CONNACK 0x86"},
		{"user without password", v5, login("guest", ""), nil, "CONNACK 0x86"},
		{"unknown vhost", v5, login("nowhere:guest", "guest"), nil, "CONNACK 0x86"},
		{"vhost without access", v5, login("other:guest", "guest"), func(r *rig) { r.apply(topology.DeclareVHost{VHost: topology.VHost{Name: "other"}}) }, "CONNACK 0x87"},
		{"anonymous", v3, mc.Clean("c"), func(r *rig) { r.cfg.AllowAnonymous = false }, "CONNACK 0x86"},
		{"no anonymous user", v3, mc.Clean("c"), func(r *rig) { r.cfg.DefaultUser = "" }, "CONNACK 0x86"},
		{"persistent without ID", packet.V31, mc.Persistent(""), nil, "CONNACK 0x85"},
		{"long ID", v5, mc.Clean(strings.Repeat("x", mqttstate.MaxClientIDLength+1)), nil, "CONNACK 0x85"},
		{"line break in the ID", v5, mc.Clean("a\n"), nil, "CONNACK 0x85"},
		{"authentication method", v5, packet.Connect{Properties: packet.Properties{}.AppendString(packet.AuthenticationMethod, "SCRAM")}, nil, "CONNACK 0x8C"},
		{"Receive Maximum 0", v5, packet.Connect{Properties: number(packet.ReceiveMaximum, 0)}, nil, "CONNACK 0x82"},
		{"long will topic at level 3", v5, packet.Connect{Will: &packet.Will{Topic: strings.Repeat("x", 256)}}, func(r *rig) { r.SetLevel(3) }, "CONNACK 0x90"},
		{"large CONNECT", v3, login("guest", "guest"), func(r *rig) { r.cfg.MaxPacketSizeUnauthenticated = 16 }, ""},
		{"level 1", v3, mc.Clean("c"), func(r *rig) { r.SetLevel(1) }, "CONNACK 0x88"},
		{"MQTT connection limit", v5, mc.Clean("c"), func(r *rig) { r.cfg.MaxConnections = 1; r.connect(v5, mc.Clean("")) }, "CONNACK 0x97"},
		{"node connection limit", v3, mc.Clean("c"), func(r *rig) { r.coreCfg.MaxConnections = 1; r.connect(v5, mc.Clean("")) }, "CONNACK 0x87"},
		{"outranked takeover", v5, mc.Clean("c"), func(r *rig) {
			r.cluster.TakeOver = func(context.Context, string, string, uint64) bool { return false }
		}, "CONNACK 0x88"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				if tc.prepare != nil {
					tc.prepare(r)
				}
				began := time.Now()
				r.open(tc.version, tc.connect, slices.DeleteFunc([]string{tc.want, closed}, func(s string) bool { return s == "" })...)
				if tc.name == "wrong password" && time.Since(began) < auth.LoginPenalty {
					t.Errorf("refused after only %v", time.Since(began))
				}
				got := r.broker.Config().Stats.Refusals.Recent()
				if strings.HasSuffix(tc.name, "connection limit") && (len(got) != 1 || got[0].Reason != "connection_limit" || got[0].Count != 1) {
					t.Errorf("counted %+v", got)
				}
			})
		})
	}
}

func TestInvalidPacketsCloseTheConnection(t *testing.T) {
	alias := func(topic string, n uint32) []byte {
		return withProperties(mc.Publish(0, topic, "", 0), number(packet.TopicAlias, n)).Append(nil, v5)
	}
	expiry := packet.Control{Type: packet.DISCONNECT, Properties: number(packet.SessionExpiry, 1)}
	run(t, func(t *testing.T, r *rig) {
		for want, inputs := range map[string][][]byte{
			"DISCONNECT 0x81": {{0xC1, 0}},
			"DISCONNECT 0x82": {
				(&packet.Connect{Version: v5}).Append(nil), alias("", 1), expiry.Append(nil, v5), {0xF0, 0}, {0xD0, 0},
				mc.Subscribe("$share/g/a", packet.NoLocal).Append(nil, v5),
				withProperties(mc.Publish(0, "a", "", 0), number(packet.SubscriptionIdentifier, 1)).Append(nil, v5),
			},
			"DISCONNECT 0x8F": {mc.Subscribe("a/#/b", 0).Append(nil, v5), mc.Subscribe("$share/g", 0).Append(nil, v5)},
			"DISCONNECT 0x90": {mc.Publish(0, "a/#", "", 0).Append(nil, v5)},
			"DISCONNECT 0x94": {alias("a", 17)},
			"DISCONNECT 0x95": {{0x30, 0xFF, 0xFF, 0xFF, 0x7F}},
		} {
			for _, input := range inputs {
				c := r.connect(v5, mc.Clean(""))
				c.write(input)
				c.expect(want, closed)
			}
		}
		c := r.dial(v3)
		c.write([]byte("GET / HTTP/1.1\r\n"))
		c.expect(closed)
		r.dial(v3).expect(closed) // a client that sends nothing is closed after the login timeout
	})
}

func TestConnackProperties(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		p := r.open(v5, packet.Connect{Properties: number(packet.SessionExpiry, NeverExpires)}).expect("CONNACK").Properties
		id, _ := p.Find(packet.AssignedClientIdentifier)
		if p.Number(packet.SessionExpiry, 0) != 86400 || p.Number(packet.ReceiveMaximum, 0) != receiveMaximum || r.record(string(id.Value)).Expiry != 86400 {
			t.Errorf("CONNACK has the properties %x", p)
		}
		info := r.broker.Connections("")[0]
		if info.Protocol != "MQTT 5-0" || info.ClientProperties["client_id"] != string(id.Value) || info.Details["prefetch"] != 10 {
			t.Errorf("listed as %+v", info)
		}
	})
}

func certificate(dnsName string) *tls.ConnectionState {
	certs := []*x509.Certificate{{DNSNames: []string{dnsName}}}
	return &tls.ConnectionState{PeerCertificates: certs, VerifiedChains: [][]*x509.Certificate{certs}}
}

func TestCertificates(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		byName := auth.CertLogin{From: auth.SubjectAltName}
		r.cfg.CertLogin, r.cfg.AllowAnonymous, r.cfg.CertClientID, r.cluster.CertName = true, false, &byName, byName
		r.coreCfg.Authenticator = auth.New(auth.Config{
			CertLogin: byName, VHost: func(string) bool { return true },
			User:       func(name string) (auth.User, bool) { return auth.User{Name: name}, true },
			Permission: func(string, string) (auth.Permission, bool) { return auth.Permission{}, true },
		})
		r.accept = func(c *listener.Conn) { c.TLS = certificate("device") }
		r.open(v3, mc.Clean("other"), "CONNACK 0x85")
		r.connect(v3, mc.Clean("device"))
		if info := r.broker.Connections("")[0]; info.User != "device" {
			t.Errorf("logged in as %q", info.User)
		}
	})
}

func TestVHostSelection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		var nc *listener.Conn
		r.accept = func(c *listener.Conn) { nc = c }
		r.connect(v3, mc.Clean(""))
		check := func(user, certName, want string) {
			t.Helper()
			if vhost, name := (&conn{server: r.server, nc: nc}).selectVHost(user, certName); vhost+" "+name != want {
				t.Errorf("user %q, certificate %q: got %s %s, want %s", user, certName, vhost, name, want)
			}
		}
		check("u", "", "/ u")
		check("a:b:u", "cert", "a:b u")
		r.apply(topology.SetParameter{Parameter: topology.Parameter{Name: portMapping, Value: map[string]any{"1883": "port"}}},
			topology.SetParameter{Parameter: topology.Parameter{Name: certMapping, Value: map[string]any{"known": "cert"}}})
		check("u", "", "port u")
		check("v:u", "", "v u")
		check("u", "unknown", "port u")
		check("u", "known", "cert u")
	})
}

// tokens is an auth backend that parses each token as a duration.
type tokens struct {
	auth.Backend
	auth.Permissions
	expires time.Time
}

func (b tokens) Authenticate(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	account, _ := b.Authorize(ctx, auth.Credentials{User: "guest"})
	b.Permissions = account.Rights
	rights, err := b.Renew(ctx, c.Password)
	return auth.Account{User: "guest", Rights: rights}, err
}

func (b tokens) Expires() time.Time { return b.expires }

func (b tokens) Renew(_ context.Context, token string) (auth.Permissions, error) {
	d, err := time.ParseDuration(token)
	b.expires = time.Now().Add(d)
	return b, err
}

func TestTokenRenewal(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Authenticator = auth.New(auth.Config{VHost: func(string) bool { return true }, Backends: []auth.Step{{Authenticates: tokens{Backend: r.Checker}}}})
		token := func(s string) packet.Properties {
			return packet.Properties{}.AppendString(packet.AuthenticationMethod, tokenMethod).AppendString(packet.AuthenticationData, s)
		}
		c := r.connect(v5, packet.Connect{Properties: token("10s")})
		c.send(&packet.Control{Type: packet.AUTH, Reason: packet.Reauthenticate, Properties: token("30s")}).expect("AUTH")
		time.Sleep(20 * time.Second)
		c.expectOnly()
		c.expect("DISCONNECT 0xA0", closed)
		c = r.connect(v5, packet.Connect{Properties: token("10s")})
		c.send(&packet.Control{Type: packet.AUTH, Reason: packet.Reauthenticate, Properties: token("invalid")}).expect("DISCONNECT 0x87", closed)
	})
}

func TestServerDisconnects(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		for reason, want := range map[string]string{"bye": "DISCONNECT 0x98", core.MaintenanceReason: "DISCONNECT 0x8B"} {
			c := r.connect(v5, mc.Clean("c"))
			r.broker.Close(r.broker.Connections("")[0].Name, reason)
			c.expect(want, closed)
		}
		c := r.connect(v5, packet.Connect{KeepAlive: 10})
		time.Sleep(14 * time.Second)
		c.write(packet.AppendPing(nil, packet.PINGREQ))
		c.expect("PINGRESP")
		time.Sleep(13 * time.Second)
		c.expectOnly()
		c.expect("DISCONNECT 0x8D", closed)

		c = r.subscriber(v5, mc.Persistent("p"), "a", 1)
		r.apply(topology.DeleteQueue{VHost: "/", Name: mqttstate.QueueName("p")})
		c.expect("DISCONNECT 0x83", closed)

		c = r.connect(v5, mc.Persistent("p2"))
		r.state.Kill("a")
		c.expect("DISCONNECT 0x8B", closed)

		c, old := r.subscriber(v5, mc.Clean("c"), "a", 0), r.connect(v3, mc.Clean(""))
		r.stop()
		c.expect("DISCONNECT 0x8B", closed)
		old.expect(closed)
		if keys := r.bindings(); len(keys) > 0 {
			t.Errorf("bindings are left: %v", keys)
		}
	})
}

func TestTakeover(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		first := r.subscriber(v5, mc.Clean("c"), "a", 1)
		second := r.subscriber(v5, mc.Clean("c"), "b", 1)
		first.expect("DISCONNECT 0x8E", closed)
		r.publish(mc.Publish(1, "a", "1", 1), mc.Publish(1, "b", "2", 1))
		second.expectOnly("PUBLISH #1 b=2 q1")
		if !r.server.Yield(t.Context(), "/", "c", 1) || r.Queue("/", mqttstate.QueueName("c")) != nil {
			t.Error("Yield has not cleaned up")
		}
		second.expect("DISCONNECT 0x8E", closed)
	})
}

func TestConcurrentTakeoversHaveOneWinner(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cluster.TakeOver = func(ctx context.Context, vhost, id string, rank uint64) bool {
			return !r.server.Yield(ctx, vhost, id, rank-1) // simulate a lower-ranked connection with the same client ID on another node
		}
		r.connect(v5, mc.Clean("c")).expectOnly()
	})
}

func TestWills(t *testing.T) {
	disconnect := func(reason packet.Reason) func(*rig, *client) {
		return func(_ *rig, c *client) {
			c.send(&packet.Control{Type: packet.DISCONNECT, Reason: reason}).expect(closed)
		}
	}
	for name, tc := range map[string]struct {
		end  func(*rig, *client)
		sent bool
	}{
		"normal DISCONNECT":    {disconnect(packet.Success), false},
		"DISCONNECT with will": {disconnect(packet.DisconnectWithWill), true},
		"lost connection":      {func(_ *rig, c *client) { c.drop() }, true},
		"takeover":             {func(r *rig, _ *client) { r.connect(v5, mc.Clean("c")) }, true},
		"revoked permission":   {func(r *rig, c *client) { r.Allow(".*", "", ".*"); c.drop() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				p := mc.Clean("c")
				p.Will = &packet.Will{Topic: "status", Payload: []byte("gone")}
				tc.end(r, r.connect(v5, p))
				synctest.Wait()
				r.cluster.Store.Read(func(s *mqttstate.State) {
					if stats := s.Stats(); (stats.PendingWills == 1) != tc.sent || stats.Sessions != 0 {
						t.Errorf("the state is %+v", stats)
					}
				})
			})
		})
	}
}
