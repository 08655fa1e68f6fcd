package tlsfiles_test

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

func newFiles(t *testing.T, ca *tlstest.CA) tlsfiles.Files {
	t.Helper()
	dir := t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}
	ca.Write(t, files, "server", time.Now().Add(-time.Minute))
	return files
}

func TestInconsistentTLSSettingsAreRejected(t *testing.T) {
	good, below := newFiles(t, tlstest.NewCA(t)), -1
	for name, change := range map[string]func(*tlsfiles.Files){
		"no certificate":               func(f *tlsfiles.Files) { f.Cert = "" },
		"checked clients without a CA": func(f *tlsfiles.Files) { f.ClientCerts, f.CA = tlsfiles.VerifyClientCerts, "" },
		"a key for a certificate":      func(f *tlsfiles.Files) { f.Cert = f.Key },
		"a CA file without one":        func(f *tlsfiles.Files) { f.ClientCerts, f.CA = tlsfiles.VerifyClientCerts, f.Key },
		"a negative depth":             func(f *tlsfiles.Files) { f.Depth = &below },
	} {
		f := good
		change(&f)
		if _, err := f.Config(); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// shake runs a handshake over a pipe and returns the server's result.
func shake(t *testing.T, files tlsfiles.Files, client *tls.Config) (tls.ConnectionState, error) {
	t.Helper()
	config, err := files.Config()
	if err != nil {
		t.Fatal(err)
	}
	here, there := net.Pipe()
	defer here.Close()
	client.InsecureSkipVerify = true
	go func() {
		c := tls.Client(there, client)
		c.Handshake()
		c.Read(make([]byte, 1))
		there.Close()
	}()
	server := tls.Server(here, config)
	err = server.Handshake()
	return server.ConnectionState(), err
}

func TestVersionsAndCiphers(t *testing.T) {
	files := newFiles(t, tlstest.NewCA(t))
	var err error
	if files.Versions, err = tlsfiles.ParseVersions([]string{"tlsv1.2"}); err != nil {
		t.Fatal(err)
	}
	names := []string{"ECDHE-ECDSA-AES256-GCM-SHA384", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256"}
	if files.Ciphers, err = tlsfiles.ParseCiphers(names); err != nil || len(files.Ciphers) != 3 {
		t.Fatalf("ParseCiphers: %v, %v", files.Ciphers, err)
	}
	state, err := shake(t, files, &tls.Config{})
	if err != nil || state.Version != tls.VersionTLS12 || !slices.Contains(files.Ciphers, state.CipherSuite) {
		t.Errorf("agreed on %x, %x: %v", state.Version, state.CipherSuite, err)
	}
	if _, err := shake(t, files, &tls.Config{CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}, MaxVersion: tls.VersionTLS12}); err == nil {
		t.Error("a cipher suite that is not listed is used")
	}
	if _, err := shake(t, files, &tls.Config{MinVersion: tls.VersionTLS13}); err == nil {
		t.Error("TLS 1.3 is spoken")
	}
	if _, err := tlsfiles.ParseVersions([]string{"tlsv1.1"}); err == nil {
		t.Error("TLS 1.1 is accepted")
	}
	for _, name := range []string{"RC4-SHA", "NULL"} {
		if _, err := tlsfiles.ParseCiphers([]string{name}); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestCertificateChainDepthIsLimited(t *testing.T) {
	root := tlstest.NewCA(t)
	between := root.Sub(t, "between")
	chained := between.Sign(t, "client")
	chained.Certificate = append(chained.Certificate, between.Cert.Raw)
	for _, test := range []struct {
		name  string
		depth int
		cert  tls.Certificate
		ok    bool
	}{
		{"signed by the trusted one", 0, root.Sign(t, "client"), true},
		{"one intermediate, none allowed", 0, chained, false},
		{"one between, one allowed", 1, chained, true},
	} {
		files := newFiles(t, root)
		files.ClientCerts, files.Depth = tlsfiles.RequireClientCerts, &test.depth
		if _, err := shake(t, files, &tls.Config{Certificates: []tls.Certificate{test.cert}}); (err == nil) != test.ok {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}
