//go:build system

package certs

import (
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// opensslAccepts verifies the first certificate of the chain with the given lists.
func opensslAccepts(t *testing.T, p *pki, lists [][]byte) (accepted bool, output string) {
	cmd := exec.CommandContext(t.Context(), "openssl", "verify", "-crl_check_all", "-extended_crl", "-use_deltas", "-no-CApath", "-no-CAstore",
		"-CAfile", "root", "-untrusted", "others", "-CRLfile", "lists", "peer")
	cmd.Dir = t.TempDir()
	for name, text := range map[string][]byte{
		"root": pemOf(p.root.Certificate), "others": pemOf(append(slices.Clone(p.chain[1:]), p.signer.Certificate)...),
		"lists": slices.Concat(lists...), "peer": pemOf(p.chain[0]),
	} {
		if err := os.WriteFile(filepath.Join(cmd.Dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := cmd.CombinedOutput()
	if err != nil && !strings.Contains(string(text), "depth lookup") {
		t.Fatalf("openssl: %v: %s", err, text)
	}
	return err == nil, string(text)
}

// The results may differ only if the scope or the history gives a reason, and then they must differ.
func TestRevocationAgreesWithOpenSSL(t *testing.T) {
	combine(t, func(t *testing.T, kind pkiKind, s scopeKind, h history, p *pki) {
		lists := p.lists(s, h)
		err := openLists(CheckChain, writeLists(t, lists...), p.cas()).Check([][]*x509.Certificate{p.chain}, p.cas())
		theirs, output := opensslAccepts(t, p, lists)
		want := err == nil
		if s.differs != "" || h.differs != "" {
			want = s.coversSubject(kind) != (s.differs != "") && (h.want == good) != (h.differs != "")
		}
		if s.name == "all reasons in two lists" && slices.ContainsFunc(h.lists, func(e edition) bool { return e.base > 0 }) {
			// OpenSSL 3.0 takes a delta list with onlySomeReasons for a complete list, and then accepts even certificates on hold.
			want = theirs || err == nil
		}
		if theirs != want {
			t.Errorf("Warren: %v\nOpenSSL: %s\nknown differences: %q, %q", err, output, s.differs, h.differs)
		}
	})
}
