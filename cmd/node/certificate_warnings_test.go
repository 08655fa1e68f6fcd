package node

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/internal/certs"
)

func TestCertificateWarningsCoverListenersAndLinks(t *testing.T) {
	dir := t.TempDir()
	files := tlsfiles.Files{Cert: dir + "/cert", Key: dir + "/key", CA: dir + "/ca", ClientCerts: tlsfiles.RequireClientCerts}
	tlstest.NewCA(t).Write(t, files, "own", time.Now())
	c := Config{Name: "n", Expect: 1, DataDir: dir, TLSListen: "127.0.0.1:0", TLS: files, LinkTLS: LinkTLS{AMQP091: tlsfiles.Client{CA: files.CA}}}
	c.TLS.Revocation = certs.Revocation{Check: certs.CheckPeer, Dirs: dir}
	if err := c.Validate(); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(c.CertificateWarnings(), "\n")
	for _, want := range []string{`cert, used by amqp/ssl: "CN=own" expires at`, "ca, used by amqp/ssl, amqp_client", "no revocation list"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	c.TLS, c.Certificates.ExpiryWarning = files, time.Second
	if got := c.CertificateWarnings(); got != nil {
		t.Errorf("got %#v, want nil", got)
	}
}
