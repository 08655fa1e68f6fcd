package amqp091_test

import (
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/broker/wire"
)

func serveTLS(t *testing.T, ca *tlstest.CA, want tlsfiles.ClientCerts) (l *core.Broker, files tlsfiles.Files, address, plainAddress string) {
	t.Helper()
	dir := t.TempDir()
	files = tlsfiles.Files{
		Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem"),
		ClientCerts: want, Logger: slog.New(slog.DiscardHandler),
	}
	ca.Write(t, files, "first", time.Now().Add(-time.Minute))
	cfg := amqptest.NewConfig(coretest.New(t))
	var err error
	if cfg.TLS, err = files.Config(); err != nil {
		t.Fatal(err)
	}
	cfg.TLSListen = amqptest.Listen(t)
	plain := amqptest.Listen(t)
	l, stop := amqptest.Run(t, plain, cfg)
	t.Cleanup(stop)
	amqptest.Open(t, plain.Addr().String()).Channel(1) // both ports are open
	return l, files, cfg.TLSListen.Addr().String(), plain.Addr().String()
}

// TLS 1.2 and 1.3 work, certificates are reloaded without a restart, and an invalid key pair is ignored (compatibility
// row B22).
func TestB22TLS(t *testing.T) {
	ca := tlstest.NewCA(t)
	l, files, address, _ := serveTLS(t, ca, tlsfiles.NoClientCerts)
	roots := ca.Roots()
	dial := func(version uint16) *amqptest.Client {
		t.Helper()
		nc, err := tls.Dial("tcp", address, &tls.Config{RootCAs: roots, ServerName: "localhost", MaxVersion: version})
		if err != nil {
			t.Fatal(err)
		}
		c := amqptest.NewClient(t, nc)
		c.Login(amqptest.DefaultStartOk())
		c.OpenVHost("/")
		c.Channel(1)
		return c
	}
	shown := func(c *amqptest.Client) string {
		return c.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		c := dial(version)
		q := c.Declare(1, &wire.QueueDeclare{Exclusive: true}).Queue
		fill(c, 1, q, 0, 100)
		c.Consume(1, &wire.BasicConsume{Queue: q, NoAck: true})
		expectDeliveries(t, c, 1, 0, 100, false)
		c.Conn.Close()
	}
	if _, err := tls.Dial("tcp", address, &tls.Config{RootCAs: roots, ServerName: "localhost", MaxVersion: tls.VersionTLS11}); err == nil {
		t.Error("TLS 1.1 is spoken")
	}
	old := dial(0)
	ca.Write(t, files, "second", time.Now())
	if name := shown(dial(0)); name != "second" {
		t.Errorf("shows %q, want second", name)
	}
	old.Counts(1, old.Declare(1, &wire.QueueDeclare{Exclusive: true}).Queue) // existing connections stay open
	if err := os.WriteFile(files.Key, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if name := shown(dial(0)); name != "second" {
		t.Errorf("shows %q after a bad key, want second", name)
	}
	secured := 0
	for _, info := range l.Connections("") {
		if info.TLS != nil {
			secured++
		}
	}
	if secured == 0 {
		t.Error("no connection is listed with TLS")
	}
}

// With verify_peer, a client certificate is optional but must be valid. With fail_if_no_peer_cert, it is required (compatibility row B22).
func TestB22ClientCertificates(t *testing.T) {
	ca, untrusted := tlstest.NewCA(t), tlstest.NewCA(t)
	pair := func(ca *tlstest.CA) []tls.Certificate {
		return []tls.Certificate{ca.Sign(t, "client")}
	}
	tests := []struct {
		name  string
		want  tlsfiles.ClientCerts
		certs []tls.Certificate
		ok    bool
	}{
		{"verify, none", tlsfiles.VerifyClientCerts, nil, true},
		{"verify, good", tlsfiles.VerifyClientCerts, pair(ca), true},
		{"verify, untrusted CA", tlsfiles.VerifyClientCerts, pair(untrusted), false},
		{"require, none", tlsfiles.RequireClientCerts, nil, false},
		{"require, good", tlsfiles.RequireClientCerts, pair(ca), true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, _, address, _ := serveTLS(t, ca, test.want)
			nc, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if test.certs == nil {
					return &tls.Certificate{}, nil
				}
				return &test.certs[0], nil
			}})
			if err != nil {
				t.Fatal(err)
			}
			c := amqptest.NewClient(t, nc)
			c.Write([]byte(wire.ProtocolHeader))
			if _, err = c.Frame(); (err == nil) != test.ok {
				t.Errorf("the server speaks: %v, want %v", err, test.ok)
			}
		})
	}
}

// A client that does not start the TLS handshake is disconnected after 5 s (compatibility row A8).
func TestA8TLSTimeout(t *testing.T) {
	ca := tlstest.NewCA(t)
	dir := t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	ca.Write(t, files, "server", time.Now())
	cfg, err := files.Config()
	if err != nil {
		t.Fatal(err)
	}
	ln := newPipeListener()
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, _ *amqptest.Client) {
		nc := ln.dial()
		begin := time.Now()
		nc.SetReadDeadline(time.Time{})
		for {
			if _, err := nc.Read(make([]byte, 64)); err != nil {
				break
			}
		}
		if passed := time.Since(begin); passed != 5*time.Second {
			t.Errorf("dropped after %v", passed)
		}
	}, func(c *amqptest.Config) {
		ln = newPipeListener()
		c.TLS, c.TLSListen = cfg, ln
	})
}
