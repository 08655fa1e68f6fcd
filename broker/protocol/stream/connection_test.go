package stream

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/internal/stream/frame"
)

func TestB1Handshake(t *testing.T) {
	for _, tuneKey := range []byte{0, 0x80} {
		run(t, func(t *testing.T, r *rig) {
			r.cfg.Heartbeat = time.Minute
			c := r.dial()
			equal(t, c.call(new(frame.PeerProperties)).(*frame.PeerPropertiesResponse).Properties["version"], "4.2.0")
			equal(t, c.call(new(frame.SaslHandshake)).(*frame.SaslHandshakeResponse).Mechanisms, []string{"PLAIN", "AMQPLAIN"})
			c.expectCode(plain("guest", "guest"), frame.OK)
			c.expect(&frame.Tune{FrameMax: 1 << 20, Heartbeat: 60})
			tune := frame.Append(nil, 0, &frame.Tune{FrameMax: 2 << 20, Heartbeat: 10})
			tune[frame.SizeBytes] = tuneKey
			c.write(tune)
			c.send(&frame.Open{VHost: "/"})
			c.expect(&frame.OpenResponse{Code: frame.OK, Properties: map[string]string{"advertised_host": "host", "advertised_port": "5552"}})
			i := r.broker.Connections("")[0]
			equal(t, []any{i.Protocol, i.User, i.FrameMax, i.Heartbeat}, []any{"stream", "guest", uint32(1 << 20), 10 * time.Second})
		})
	}
}

func TestB1RefusalsEndTheConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxConnections = 1
		for code, m := range map[frame.Code]*frame.SaslAuthenticate{
			frame.AuthenticationFailed: plain("guest", "wrong"),
			frame.UnknownMechanism:     {Mechanism: "EXTERNAL"},
			frame.SaslError:            {Mechanism: "PLAIN", Data: []byte("guest")},
		} {
			c, began := r.greet(), time.Now()
			c.expectCode(m, code)
			c.expectEnd()
			equal(t, time.Since(began) >= auth.LoginPenalty, code == frame.AuthenticationFailed)
		}
		c := r.login()
		c.expectCode(&frame.Open{VHost: "other"}, frame.VHostRefused)
		c.expectEnd()
		r.connect()
		r.login().expectCode(&frame.Open{VHost: "/"}, frame.VHostRefused)
		r.expectLog("stream.max_connections")
	})
}

func TestConnectionLimitIsCountedAsARefusal(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxConnections = 1
		r.connect()
		c := r.login()
		c.expectCode(&frame.Open{VHost: "/"}, frame.VHostRefused)
		c.expectEnd()
		got := r.broker.Config().Stats.Refusals.Recent()
		if len(got) != 1 || got[0].Reason != "connection_limit" || got[0].Count != 1 {
			t.Errorf("counted %+v", got)
		}
	})
}

func TestB1StepsHaveAnOrderASizeLimitAndADeadline(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		began := time.Now()
		for _, input := range [][]byte{frame.Append(nil, 1, &frame.Open{VHost: "/"}), {0, 0, 0x20, 1}, []byte("AMQP\x00\x00\x09\x01")} {
			c := r.dial()
			c.write(input)
			c.expectEnd()
		}
		equal(t, time.Since(began), 0)
		c := r.greet()
		time.Sleep(9 * time.Second)
		c.send(new(frame.Heartbeat))
		c.expectEnd()
		equal(t, time.Since(began), 10*time.Second)
	})
}

// tokens accepts any user. The password is the time until the token expires, and only a token of one hour may read.
type tokens struct{ auth.Backend }

type tokenRights struct {
	auth.Permissions
	auth.Expiring
	expires time.Time
	mayRead bool
}

func (tokens) Name() string { return "tokens" }

func (tokens) Authenticate(_ context.Context, c auth.Credentials) (auth.Account, error) {
	if c.Proven {
		c.Password = "1h"
	}
	valid, err := time.ParseDuration(c.Password)
	return auth.Account{User: c.User, Rights: tokenRights{expires: time.Now().Add(valid), mayRead: valid == time.Hour}}, err
}

func (tokenRights) Tags() []string                { return nil }
func (tokenRights) MayEnter(string) (bool, error) { return true, nil }
func (t tokenRights) May(a auth.Access, _ auth.Resource) (bool, error) {
	return t.mayRead || a != auth.Read, nil
}
func (t tokenRights) Expires() time.Time { return t.expires }

func (r *rig) useTokens() {
	r.coreCfg.Authenticator = auth.New(auth.Config{
		Backends: []auth.Step{{Authenticates: tokens{}}}, Mechanisms: []string{auth.Plain, auth.External}, VHost: func(string) bool { return true },
	})
}

func TestB1ExternalLogin(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		name := pkix.Name{CommonName: "app"}
		certificate := &x509.Certificate{Subject: name, RawSubject: must(asn1.Marshal(name.ToRDNSequence()))}
		r.accept = func(c *listener.Conn) {
			c.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{certificate}, VerifiedChains: [][]*x509.Certificate{{certificate}}}
		}
		r.useTokens()
		c := r.greet()
		c.expectCode(&frame.SaslAuthenticate{Mechanism: "EXTERNAL"}, frame.OK)
		c.send(c.next())
		c.expectCode(&frame.Open{VHost: "/"}, frame.OK)
		equal(t, r.broker.Connections("")[0].User, "CN=app")
	})
}

func TestB2Renewal(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.useTokens()
		connect := func() *client {
			c := r.greet()
			c.expectCode(plain("app", "1h"), frame.OK)
			c.send(c.next())
			c.expectCode(&frame.Open{VHost: "/"}, frame.OK)
			return c
		}
		for code, m := range map[frame.Code]*frame.SaslAuthenticate{
			frame.UserChanged: plain("other", "1h"), frame.MechanismChanged: {Mechanism: "AMQPLAIN"}, frame.AuthenticationFailed: plain("app", "invalid"),
		} {
			c := connect()
			c.expectCode(m, code)
			c.expectEnd()
		}
		c := connect()
		c.expectCode(&frame.Create{Stream: "s"}, frame.OK)
		c.subscribe(first, 1)
		c.expectCode(plain("app", "2h"), frame.OK)
		c.expectDropped("s")
		time.Sleep(2*time.Hour - time.Minute)
		c.expectNothing()
		c.expectEnd()
		r.expectLog("credential expired")
	})
}

func TestB3DeliverVersion2OnlyOnRequest(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.publisher("").store("a", "b")
		for _, version := range []uint16{1, 2} {
			c := r.connect()
			m := c.call(&frame.ExchangeCommandVersions{Versions: []frame.CommandVersion{{Key: frame.KeyDeliver, Min: 1, Max: version}}})
			equal(t, slices.Contains(m.(*frame.ExchangeCommandVersionsResponse).Versions, frame.CommandVersion{Key: frame.KeyPublish, Min: 1, Max: 2}), true)
			c.subscribe(first, 1)
			d := c.expectChunk(0, "a")
			equal(t, []uint64{uint64(d.Version), d.Committed}, []uint64{uint64(version), uint64(version - 1)})
		}
	})
}

func TestB19CloseFollowsTheConfirms(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		r.streams.update(func() { r.streams.hold = true })
		c.publish(entry(1, "a"))
		c.send(&frame.Close{Code: frame.OK})
		c.expectNothing()
		r.streams.commit()
		c.expectConfirms(1)
		c.expect(&frame.Response{To: frame.KeyClose, Code: frame.OK})
		c.expectEnd()
	})
}

func TestB19AViolationClosesOnlyItsConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		bystander := r.publisher("")
		truncated := frame.Publish{Version: 1}
		truncated.Add(new(entry(1, "a")))
		truncated.Entries = append(truncated.Entries, 0)
		for input, code := range map[string]frame.Code{
			"\x00\x00\x00\x04\x00\x63\x00\x01":            frame.UnknownFrame,
			"\x00\x00\x00\x00":                            frame.UnknownFrame,
			"\x00\x10\x00\x01\x00\x0d":                    frame.FrameTooLarge,
			"\x10\x00\x00\x01\x00\x02":                    frame.FrameTooLarge,
			string(frame.Append(nil, 1, new(frame.Open))): frame.UnknownFrame,
			string(frame.Append(nil, 1, &truncated)):      frame.UnknownFrame,
		} {
			c := r.connect()
			c.expectCode(&frame.DeclarePublisher{Stream: "s"}, frame.OK)
			c.write([]byte(input))
			c.expect(&frame.Close{Code: code, Reason: code.String()})
			c.expectEnd()
		}
		bystander.store("a")
		equal(t, r.stored("s"), 1)
	})
}

func TestB19Heartbeats(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.Heartbeat = 10 * time.Second
		c := r.connect()
		for range 5 {
			began := time.Now()
			c.expect(new(frame.Heartbeat))
			equal(t, time.Since(began), 5*time.Second)
			c.send(new(frame.Heartbeat))
		}
		time.Sleep(24 * time.Second)
		equal(t, len(r.broker.Connections("")), 1)
		time.Sleep(2 * time.Second)
		equal(t, len(r.broker.Connections("")), 0)
	})
}

// The Java client reconnects only after a connection that ends without a Close frame.
func TestForcedCloseAndShutdownSendNoCloseFrame(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect("s")
		c.subscribe(first, 1)
		r.broker.Close(r.broker.Connections("")[0].Name, "maintenance")
		c.expectEnd()
		c = r.connect()
		c.subscribe(first, 1)
		go r.stop()
		c.expectEnd()
		synctest.Wait()
		equal(t, []int{r.streams.readers, r.broker.Open()}, []int{0, 0})
	})
}
