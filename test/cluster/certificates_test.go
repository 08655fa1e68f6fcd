//go:build system

package cluster

import (
	"crypto/tls"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// Nodes can use operator-provided certificates for peer connections.
func TestPeersUseOperatorProvidedCertificates(t *testing.T) {
	t.Parallel()
	w := NewForTest(t, Options{Secret: "a secret of enough bytes"})
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	issue := func(name string, more ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "openssl", append([]string{"req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
			"-days", "2", "-subj", "/CN=" + name, "-keyout", file(name + ".key"), "-out", file(name + ".crt")}, more...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	issue("ca")
	for _, n := range w.Nodes {
		issue(n.Name, "-CA", file("ca.crt"), "-CAkey", file("ca.key"), "-addext", "subjectAltName=DNS:"+n.Name,
			"-addext", "extendedKeyUsage=serverAuth,clientAuth", "-addext", "basicConstraints=critical,CA:FALSE")
		n.Use("--cluster-cert", file(n.Name+".crt"), "--cluster-key", file(n.Name+".key"), "--cluster-ca", file("ca.crt"))
	}
	must(t, w.Start(guarded(t)))
	must(t, w.AwaitWhole(guarded(t)))
	for _, n := range w.Nodes {
		c, err := tls.Dial("tcp", n.argv[slices.Index(n.argv, "--peer")+1], &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
		must(t, err)
		if shown := c.ConnectionState().PeerCertificates[0].Subject.CommonName; shown != n.Name {
			t.Errorf("%s presents the certificate of %q to its peers", n.Name, shown)
		}
		c.Close()
	}
}
