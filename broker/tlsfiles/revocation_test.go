package tlsfiles_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/certs"
)

func (c issued) list(changes ...func(*x509.RevocationList)) []byte {
	l := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-2 * time.Hour), NextUpdate: time.Now().Add(24 * time.Hour)}
	for _, change := range changes {
		change(l)
	}
	return must(x509.CreateRevocationList(rand.Reader, l, c.Certificate, c.key))
}

func (c issued) revoked(l *x509.RevocationList) {
	l.RevokedCertificateEntries = []x509.RevocationListEntry{{SerialNumber: c.SerialNumber, RevocationTime: l.ThisUpdate}}
}

func TestRevocationListsApplyToBothSides(t *testing.T) {
	root := issued{}.issue("root", asCA)
	sub := root.issue("sub", asCA)
	peer := sub.issue("peer", func(c *x509.Certificate) { c.CRLDistributionPoints = []string{"x:a"} })
	stale := func(l *x509.RevocationList) { l.NextUpdate = time.Now().Add(-time.Hour) }
	extended := func(id int, value string) []byte {
		return sub.list(func(l *x509.RevocationList) {
			l.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, id}, Critical: true, Value: []byte(value)}}
		})
	}
	const revoked, missing, uncovered, point = "is revoked", "not in crl_sources", "does not cover", "\x30\x09\xa0\x07\xa0\x05\x86\x03"
	good, peerFiles := root.list(), peer.install(t, t.TempDir(), sub, root)
	for name, tc := range map[string]struct {
		lists                   [][]byte
		chain, peer, bestEffort string
	}{
		"not revoked":          {[][]byte{good, sub.list()}, "", "", ""},
		"peer revoked":         {[][]byte{good, sub.list(), sub.list(peer.revoked)}, revoked, revoked, revoked},
		"CA revoked":           {[][]byte{root.list(sub.revoked), sub.list()}, revoked, "", revoked},
		"serial of another CA": {[][]byte{root.list(peer.revoked), sub.list()}, "", "", ""},
		"no list":              {nil, missing, missing, ""},
		"no list of the root":  {[][]byte{sub.list()}, missing, "", ""},
		"stale":                {[][]byte{good, sub.list(stale)}, "expired", "expired", ""},
		"stale and current":    {[][]byte{good, sub.list(), sub.list(stale)}, "", "", ""},
		"stale and revoked":    {[][]byte{good, sub.list(stale, peer.revoked)}, revoked, revoked, revoked},
		"another key":          {[][]byte{good, root.issue("sub", asCA).list(peer.revoked)}, "signature", "signature", ""},
		"only a delta":         {[][]byte{good, extended(27, "\x02\x01\x01")}, uncovered, uncovered, ""},
		"only for CAs":         {[][]byte{good, extended(28, "\x30\x03\x82\x01\xff")}, uncovered, uncovered, ""},
		"its partition":        {[][]byte{good, extended(28, point+"x:a")}, "", "", ""},
		"another partition":    {[][]byte{good, extended(28, point+"x:b")}, uncovered, uncovered, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			own := root.issue("own").install(t, dir, root) // other files in the directory are ignored
			for i, list := range tc.lists {
				put(t, filepath.Join(dir, fmt.Sprint("1a2b3c4d.r", i)), list)
			}
			for check, want := range map[certs.CRLCheck]string{certs.CheckChain: tc.chain, certs.CheckPeer: tc.peer, certs.CheckBestEffort: tc.bestEffort} {
				own.ClientCerts, own.Revocation = tlsfiles.RequireClientCerts, certs.Revocation{Check: check, Dirs: dir}
				expect(t, must(own.Config()), clientOf(peerFiles).ForHost("localhost"), want)
				expect(t, must(peerFiles.Config()), clientOf(own).ForHost("localhost"), want)
			}
		})
	}
}

func TestRevocationEndsResumptionAndOutlastsBadFiles(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		root, dir := issued{}.issue("root", asCA), t.TempDir()
		peer, own, list := root.issue("peer"), root.issue("own").install(t, t.TempDir(), root), filepath.Join(dir, "list")
		own.ClientCerts, own.Revocation = tlsfiles.RequireClientCerts, certs.Revocation{Check: certs.CheckBestEffort, Dirs: dir}
		server, holder, err := own.Open()
		if err != nil {
			t.Fatal(err)
		}
		client := clientOf(peer.install(t, t.TempDir(), root)).ForHost("localhost")
		client.MaxVersion, client.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
		expect(t, server, client, "")
		if !must(connect(t, server, client)).DidResume {
			t.Fatal("the session is not resumed")
		}

		put(t, own.Key, nil)
		put(t, filepath.Join(dir, "bad.crl"), []byte("404 Not Found"))
		text := pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: root.list(peer.revoked)})
		put(t, list, text)
		expect(t, server, client, "is revoked")
		if _, err := own.Revocation.Open(nil); err == nil {
			t.Error("a node would start with an invalid list")
		}
		put(t, list, text[:len(text)/2])
		expect(t, server, client, "is revoked")
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		expect(t, server, client, "is revoked")
		if s := holder.Status(); s[0].Error == "" || s[1].Error == "" || len(s[1].Items) != 1 {
			t.Errorf("got %+v, want both failures and the list", s)
		}
	}
}

func TestMissingListIsReportedUntilItAppears(t *testing.T) {
	root, other, dir := issued{}.issue("root", asCA), issued{}.issue("other", asCA), t.TempDir()
	own, list := root.issue("own").install(t, t.TempDir(), root, other), filepath.Join(dir, "list")
	own.ClientCerts, own.Revocation = tlsfiles.RequireClientCerts, certs.Revocation{Check: certs.CheckPeer, Dirs: dir}
	server, holder, err := own.Open()
	if err != nil {
		t.Fatal(err)
	}
	client := clientOf(other.issue("peer").install(t, t.TempDir(), root)).ForHost("localhost")
	reports := func(want string) {
		t.Helper()
		holder.Refresh()
		if s := holder.Status()[1]; s.Error != "" || len(s.Missing) != min(len(want), 1) || !strings.Contains(fmt.Sprint(s.Missing), want) {
			t.Fatalf("got %+v, want %q", s, want)
		}
	}
	reports("no revocation list")
	put(t, list, root.list())
	reports("")
	expect(t, server, client, "not in crl_sources")
	reports(`"CN=other" is not in crl_sources`)
	put(t, list, issued{}.issue("other", asCA).list())
	reports("no valid signature")
	put(t, list, other.list())
	reports("")

	if err := os.Remove(list); err != nil {
		t.Fatal(err)
	}
	expect(t, server, client, "not in crl_sources")
	reports("no revocation list")
	put(t, list, root.list())
	reports("CN=other")
	put(t, own.CA, pemOf(root))
	reports("")
}

func TestListOfACAsNewKeyAppliesToCertificatesOfItsOldKey(t *testing.T) {
	root, otherRoot := issued{}.issue("root", asCA), issued{}.issue("other", asCA)
	old, renewed, unrelated := root.issue("sub", asCA), root.issue("sub", asCA), otherRoot.issue("sub", asCA)
	peer := old.issue("peer")
	const revoked, unverified = "is revoked", "no valid signature"
	for name, tc := range map[string]struct {
		ofRoot, ofSub     []byte
		chain, bestEffort string
	}{
		"not revoked":            {root.list(), renewed.list(), "", ""},
		"revoked":                {root.list(), renewed.list(peer.revoked), revoked, revoked},
		"the new key is revoked": {root.list(renewed.revoked), renewed.list(), unverified, ""},
		"another root":           {root.list(), unrelated.list(peer.revoked), unverified, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			own := root.issue("own").install(t, dir, root, old, renewed, otherRoot, unrelated)
			put(t, filepath.Join(dir, "root.crl"), tc.ofRoot)
			put(t, filepath.Join(dir, "sub.crl"), tc.ofSub)
			for check, want := range map[certs.CRLCheck]string{certs.CheckChain: tc.chain, certs.CheckPeer: tc.chain, certs.CheckBestEffort: tc.bestEffort} {
				own.ClientCerts, own.Revocation = tlsfiles.RequireClientCerts, certs.Revocation{Check: check, Dirs: dir}
				server, holder, err := own.Open()
				if err != nil {
					t.Fatal(err)
				}
				expect(t, server, clientOf(peer.install(t, t.TempDir(), old, root)).ForHost("localhost"), want)
				if missing := holder.Status()[1].Missing; (len(missing) > 0) != (tc.chain == unverified) {
					t.Errorf("check %d reports the missing lists %q", check, missing)
				}
			}
		})
	}
}

func TestListsOfSeveralKeysWithOneName(t *testing.T) {
	root, newRoot, otherRoot := issued{}.issue("root", asCA), issued{}.issue("root", asCA), issued{}.issue("other", asCA)
	old, renewed, unrelated, underNewRoot := root.issue("sub", asCA), root.issue("sub", asCA), otherRoot.issue("sub", asCA), newRoot.issue("sub", asCA)
	rootRollover, subRollover := root.issue("root", asCA), old.issue("sub", asCA)
	ofSub, ofRoot := old.issue("peer"), root.issue("peer")
	stale := func(l *x509.RevocationList) { l.NextUpdate = time.Now().Add(-time.Hour) }
	const revoked, unverified, namesake = "is revoked", "no valid signature", "another root CA"
	for name, tc := range map[string]struct {
		peer            issued
		cas             []issued // beside root
		lists           [][]byte
		strict, finding string // best_effort refuses only a revoked peer
	}{
		"an unknown key revokes":          {ofSub, nil, [][]byte{old.list(), renewed.list(ofSub.revoked)}, unverified, unverified},
		"an unknown key revokes another":  {ofSub, nil, [][]byte{renewed.list(ofRoot.revoked), old.list()}, "", unverified},
		"an unknown key and a stale list": {ofSub, nil, [][]byte{renewed.list(), old.list(stale)}, unverified, unverified},
		"a known key revokes":             {ofSub, []issued{renewed}, [][]byte{old.list(), renewed.list(ofSub.revoked)}, revoked, ""},
		"an unrelated CA has the serial":  {ofSub, []issued{otherRoot, unrelated}, [][]byte{old.list(), unrelated.list(ofSub.revoked)}, "", ""},
		"a new root revokes":              {ofRoot, []issued{newRoot}, [][]byte{root.list(), newRoot.list(ofRoot.revoked)}, revoked, ""},
		"a new root revokes another":      {ofRoot, []issued{newRoot}, [][]byte{root.list(), newRoot.list(ofSub.revoked)}, "", ""},
		"a new root proves nothing":       {ofRoot, []issued{newRoot}, [][]byte{newRoot.list()}, namesake, ""},
		"both CAs have new keys":          {ofSub, []issued{newRoot, underNewRoot}, [][]byte{underNewRoot.list(ofSub.revoked)}, revoked, ""},
		"the root's rollover revokes":     {ofRoot, []issued{rootRollover}, [][]byte{rootRollover.list(ofRoot.revoked)}, revoked, ""},
		"the root's rollover covers":      {ofRoot, []issued{rootRollover}, [][]byte{rootRollover.list()}, "", ""},
		"the CA's rollover revokes":       {ofSub, []issued{subRollover}, [][]byte{subRollover.list(ofSub.revoked)}, revoked, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir, peer := t.TempDir(), tc.peer.install(t, t.TempDir(), old, root)
			own := root.issue("own").install(t, dir, append(tc.cas, root)...)
			for i, list := range tc.lists {
				put(t, filepath.Join(dir, fmt.Sprint(i, ".crl")), list)
			}
			for _, check := range []certs.CRLCheck{certs.CheckPeer, certs.CheckBestEffort} {
				refusal, finding := tc.strict, tc.finding
				if check == certs.CheckBestEffort && refusal != revoked {
					refusal = ""
				}
				if tc.strict == namesake {
					finding = namesake
				}
				own.ClientCerts, own.Revocation = tlsfiles.RequireClientCerts, certs.Revocation{Check: check, Dirs: dir}
				server, holder, err := own.Open()
				if err != nil {
					t.Fatal(err)
				}
				expect(t, server, clientOf(peer).ForHost("localhost"), refusal)
				if missing := holder.Status()[1].Missing; len(missing) != min(len(finding), 1) || !strings.Contains(fmt.Sprint(missing), finding) {
					t.Errorf("check %d reports %q, want %q", check, missing, finding)
				}
			}
		})
	}
}

func TestBestEffortForgetsAnInvalidListThatIsDeleted(t *testing.T) {
	root, dir := issued{}.issue("root", asCA), t.TempDir()
	own, list := root.issue("own").install(t, t.TempDir(), root), filepath.Join(dir, "list")
	own.ClientCerts, own.Revocation = tlsfiles.RequireClientCerts, certs.Revocation{Check: certs.CheckBestEffort, Dirs: dir}
	put(t, list, issued{}.issue("root", asCA).list())
	server, holder, err := own.Open()
	if err != nil {
		t.Fatal(err)
	}
	expect(t, server, clientOf(root.issue("peer").install(t, t.TempDir(), root)).ForHost("localhost"), "")
	if missing := holder.Status()[1].Missing; len(missing) != 1 {
		t.Fatalf("got %q, want the invalid list", missing)
	}
	if err := os.Remove(list); err != nil {
		t.Fatal(err)
	}
	holder.Refresh()
	if missing := holder.Status()[1].Missing; len(missing) > 0 {
		t.Errorf("got %q, although best_effort needs no list", missing)
	}
}
