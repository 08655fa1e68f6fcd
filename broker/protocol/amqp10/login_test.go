package amqp10_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestSASLMechanisms(t *testing.T) {
	certs := []*x509.Certificate{{Subject: pkix.Name{CommonName: "device", Names: []pkix.AttributeTypeAndValue{{Type: []int{2, 5, 4, 3}, Value: "device"}}}}}
	verified := &tls.ConnectionState{PeerCertificates: certs, VerifiedChains: [][]*x509.Certificate{certs}}
	const amqplain = "\x05LOGINS\x00\x00\x00\x03app\x08PASSWORDS\x00\x00\x00\x06"
	for _, test := range []struct {
		name                string
		mechanism           wire10.Symbol
		response, challenge string // the initial SASL response, and the response to an empty challenge
		anonymous           string
		tls                 *tls.ConnectionState
		offer, want         string // want is the expected user name, or "" if the login must fail
	}{
		{name: "PLAIN after a challenge", mechanism: "PLAIN", challenge: "\x00app\x00secret", want: "app"},
		{name: "AMQPLAIN", mechanism: "AMQPLAIN", response: amqplain + "secret", want: "app"},
		{name: "AMQPLAIN after a challenge", mechanism: "AMQPLAIN", challenge: amqplain + "secret", want: "app"},
		{name: "AMQPLAIN with a wrong password", mechanism: "AMQPLAIN", response: amqplain + "public"},
		{name: "malformed AMQPLAIN", mechanism: "AMQPLAIN", response: amqplain},
		{name: "ANONYMOUS", mechanism: "ANONYMOUS", response: "trace", anonymous: "visitor", offer: " ANONYMOUS", want: "visitor"},
		{name: "ANONYMOUS without its user", mechanism: "ANONYMOUS"},
		{name: "EXTERNAL", mechanism: "EXTERNAL", response: "admin", tls: verified, offer: " EXTERNAL", want: "device"},
		{name: "EXTERNAL with an unverified certificate", mechanism: "EXTERNAL", tls: &tls.ConnectionState{PeerCertificates: certs}, offer: " EXTERNAL"},
		{name: "EXTERNAL without TLS", mechanism: "EXTERNAL"},
		{name: "unknown mechanism", mechanism: "CRAM-MD5"},
	} {
		t.Run(test.name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				hash := auth.HashPassword("secret", [4]byte{})
				r.tls, r.coreCfg.Authenticator = test.tls, auth.New(auth.Config{
					Mechanisms: []string{auth.Plain, auth.AMQPlain, auth.Anonymous, auth.External}, AnonymousUser: test.anonymous,
					CertLogin: auth.CertLogin{From: auth.CommonName}, VHost: func(string) bool { return true },
					User:       func(name string) (auth.User, bool) { return auth.User{Name: name, PasswordHash: hash}, true },
					Permission: func(string, string) (auth.Permission, bool) { return auth.Permission{}, true },
				})
				c := amqp10test.New(t, r.dial())
				c.Header(wire10.HeaderSASL)
				if offer := fmt.Sprint(amqp10test.Expect[*wire10.SASLMechanisms](c).Mechanisms); offer != "[PLAIN AMQPLAIN"+test.offer+"]" {
					t.Errorf("the server offers %s", offer)
				}
				c.Send(0, &wire10.SASLInit{Mechanism: test.mechanism, InitialResponse: []byte(test.response)})
				if test.challenge != "" {
					amqp10test.Expect[*wire10.SASLChallenge](c)
					c.Send(0, &wire10.SASLResponse{Response: []byte(test.challenge)})
				}
				result := amqp10test.Expect[*wire10.SASLOutcome](c).Result
				if test.want == "" {
					c.ExpectEOF()
					if result != wire10.SASLAuth {
						t.Errorf("outcome %d", result)
					}
					return
				}
				c.Header(wire10.HeaderAMQP)
				c.Open(&wire10.Open{})
				if info := r.broker.Connections("")[0]; result != wire10.SASLOK || info.User != test.want || info.Mechanism != string(test.mechanism) {
					t.Errorf("outcome %d, user %q, mechanism %s", result, info.User, info.Mechanism)
				}
			})
		})
	}
}

func TestAnExpiredTokenClosesEvenABlockedConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.MaxMessageBytes = 1000
		r.coreCfg.Authenticator = auth.New(auth.Config{
			VHost: func(string) bool { return true }, Backends: []auth.Step{{Authenticates: durationTokens{Backend: r.Checker}}},
		})
		r.fillQueue("a")
		r.fillBuffer("stuck")
		consume := func() *amqp10test.Client {
			c := amqp10test.New(t, r.dial())
			c.Login("", "10s")
			c.Open(&wire10.Open{})
			c.Begin(0)
			c.AttachReceiver(0, sourceAt("/queues/q"))
			c.Credit(0, 0, 1)
			return c
		}
		c, began := consume(), time.Now()
		c.ExpectBodies("a")
		c.AttachSender(1, "/queues/stuck")
		for range 5 { // send enough blocked messages that the server stops reading
			publishPresettled(c, 1, amqp10test.Data(string(make([]byte, 900))))
		}
		expectCondition(t, amqp10test.Expect[*wire10.Close](c).Error, wire10.UnauthorizedAccess)
		if time.Since(began) != 10*time.Second {
			t.Errorf("closed after %v", time.Since(began))
		}
		c.ExpectEOF()
		if d := consume().ExpectBodies("a"); d.Header.DeliveryCount != 0 {
			t.Errorf("the expiry counted as a failed delivery: %+v", d.Header)
		}
	})
}
