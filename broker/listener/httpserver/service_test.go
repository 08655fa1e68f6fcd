package httpserver

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

func TestHasCertificateFor(t *testing.T) {
	dir := t.TempDir()
	s := Service{Files: tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}}
	if s.HasCertificateFor("localhost") {
		t.Error("a service without TLS has a certificate")
	}
	tlstest.NewCA(t).Write(t, s.Files, "n1", time.Now())
	var err error
	if s.tls, err = s.Files.Config(); err != nil {
		t.Fatal(err)
	}
	if !s.HasCertificateFor("localhost") || s.HasCertificateFor("evil.example") {
		t.Error("the certificate must be valid for localhost only")
	}
}
