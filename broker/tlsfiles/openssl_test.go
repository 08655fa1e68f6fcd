//go:build system

package tlsfiles_test

import (
	"crypto/tls"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

// Each of Go's TLS 1.2 suites can be selected by its OpenSSL name. The names come from the installed OpenSSL.
func TestCipherNamesMatchOpenSSL(t *testing.T) {
	out, err := exec.Command("openssl", "ciphers", "-stdname", "ALL").Output()
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for line := range strings.Lines(string(out)) {
		f := strings.Fields(line)
		for _, suite := range tls.CipherSuites() {
			if len(f) < 3 || f[0] != suite.Name || suite.SupportedVersions[0] >= tls.VersionTLS13 {
				continue
			}
			found++
			if ids, err := tlsfiles.ParseCiphers([]string{f[2]}); err != nil || !slices.Equal(ids, []uint16{suite.ID}) {
				t.Errorf("%s: %x, %v; want %s", f[2], ids, err, suite.Name)
			}
		}
	}
	if found < 6 {
		t.Errorf("%d suites compared", found)
	}
}

// Covers OpenSSL's current and legacy key encryption formats.
func TestEncryptedKeys(t *testing.T) {
	for name, args := range map[string][]string{
		"PKCS #8, AES":        {"pkcs8", "-topk8", "-v2", "aes-256-cbc"},
		"PKCS #8, triple DES": {"pkcs8", "-topk8", "-v2", "des3", "-v2prf", "hmacWithSHA1"},
		"in PEM's own way":    {"ec", "-aes128"},
	} {
		t.Run(name, func(t *testing.T) {
			files := newFiles(t, tlstest.NewCA(t))
			encrypted := files.Key + ".encrypted"
			out, err := exec.Command("openssl", append(args, "-in", files.Key, "-out", encrypted, "-passout", "pass:geheim")...).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			files.Key, files.Password = encrypted, "geheim"
			if _, err := files.Config(); err != nil {
				t.Error(err)
			}
			files.Password = "falsch"
			if _, err := files.Config(); err == nil || strings.Contains(err.Error(), "falsch") {
				t.Errorf("a wrong password: %v", err)
			}
		})
	}
}
