package tlsfiles_test

import (
	"cmp"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// issued is a certificate with its key. The zero value issues self-signed certificates.
type issued struct {
	*x509.Certificate
	key crypto.Signer
}

func (c issued) issue(name string, changes ...func(*x509.Certificate)) issued {
	seed := make([]byte, ed25519.SeedSize)
	rand.Read(seed)
	made := issued{key: ed25519.NewKeyFromSeed(seed), Certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{"localhost"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}}
	for _, change := range changes {
		change(made.Certificate)
	}
	if c.key == nil {
		c = made
	}
	made.Certificate = must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, made.Certificate, c.Certificate, made.key.Public(), c.key))))
	return made
}

func asCA(c *x509.Certificate) {
	c.IsCA, c.BasicConstraintsValid, c.KeyUsage, c.DNSNames = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign, nil
}

// put replaces a file, as renewal tools do.
func put(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := cmp.Or(os.WriteFile(path+".new", text, 0o600), os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
}

func pemOf(all ...issued) (text []byte) {
	for _, c := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// install writes the certificate, its key and a CA file to dir.
func (c issued) install(t *testing.T, dir string, cas ...issued) tlsfiles.Files {
	f := tlsfiles.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	put(t, f.Cert, pemOf(c))
	put(t, f.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(c.key))}))
	put(t, f.CA, pemOf(cas...))
	return f
}

func clientOf(f tlsfiles.Files) *tlsfiles.Outgoing {
	return must(tlsfiles.Client{Cert: f.Cert, Key: f.Key, CA: f.CA, Revocation: f.Revocation}.Open(nil))
}

// connect returns the client's state, and the error of the side that refused.
func connect(t *testing.T, server, client *tls.Config) (tls.ConnectionState, error) {
	network := memconn.New()
	listener := must(network.Listen("server:1"))
	defer listener.Close()
	here := must(network.Dialer("client")(t.Context(), "server:1"))
	there := must(listener.Accept())
	defer there.Close()
	refused := make(chan error, 1)
	go func() {
		_, err := tls.Server(there, server).Write([]byte{0})
		refused <- err
	}()
	conn := tls.Client(here, client)
	_, err := conn.Read(make([]byte, 1))
	here.Close()
	if byServer := <-refused; err != nil && strings.Contains(err.Error(), "remote error") {
		err = byServer
	}
	return conn.ConnectionState(), err
}

// expect connects, and checks for an error with the given text. "" stands for success.
func expect(t *testing.T, server, client *tls.Config, want string) {
	t.Helper()
	if _, err := connect(t, server, client); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("got error %v, want %q", err, want)
	}
}
