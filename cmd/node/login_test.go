package node_test

import (
	"crypto/tls"
	"path/filepath"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// anonymous is the SASL mechanism ANONYMOUS.
type anonymous struct{}

func (anonymous) Mechanism() string { return "ANONYMOUS" }
func (anonymous) Response() string  { return "" }

func TestB9PasswordlessLoginWorksOnlyWhereAllowed(t *testing.T) {
	t.Parallel()
	ca, dir := tlstest.NewCA(t), t.TempDir()
	files := tlsfiles.Files{
		Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem"), ClientCerts: tlsfiles.VerifyClientCerts,
	}
	ca.Write(t, files, "node", time.Now())
	cfg := node.Config{
		TLSListen: "127.0.0.1:0", TLS: files,
		Auth: node.Auth{CertLogin: auth.CertLogin{From: auth.CommonName}, AnonymousUser: "guest", Mechanisms: auth.DefaultMechanisms()},
	}
	for _, allowed := range []bool{false, true} {
		if allowed {
			cfg.Auth.Mechanisms = []string{"PLAIN", "EXTERNAL", "ANONYMOUS"}
		}
		n := live.Start(t, cfg, "n")[0]
		secure := "amqps://" + listeners(t, n)["amqp/ssl"]
		for _, c := range []struct {
			name  string
			url   string
			how   amqp.Authentication
			certs []tls.Certificate
			let   bool
		}{
			{"EXTERNAL with the certificate of a user", secure, new(amqp.ExternalAuth), []tls.Certificate{ca.Sign(t, "guest")}, allowed},
			{"EXTERNAL with an unknown user's certificate", secure, new(amqp.ExternalAuth), []tls.Certificate{ca.Sign(t, "nobody")}, false},
			{"EXTERNAL without TLS", "amqp://" + n.AMQP, new(amqp.ExternalAuth), nil, false},
			{"ANONYMOUS", "amqp://" + n.AMQP, anonymous{}, nil, allowed},
		} {
			conn, err := amqp.DialConfig(c.url, amqp.Config{
				SASL: []amqp.Authentication{c.how}, Vhost: "/", TLSClientConfig: &tls.Config{RootCAs: ca.Roots(), ServerName: "localhost", Certificates: c.certs},
			})
			if err == nil {
				var ch *amqp.Channel
				if ch, err = conn.Channel(); err == nil {
					_, err = ch.QueueDeclare("q", true, false, false, false, nil) // uses the anonymous user's permissions
				}
				conn.Close()
			}
			if (err == nil) != c.let {
				t.Errorf("%s, allowed %t: %v", c.name, allowed, err)
			}
		}
	}
}
