package certs

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"slices"
	"testing"
	"time"
)

// version1 returns a list without a version field that revokes the serial number 7, and its signer.
func version1(tb testing.TB) ([]byte, *x509.Certificate) {
	marshal := func(fields ...any) []byte {
		der, err := asn1.Marshal(fields)
		if err != nil {
			tb.Fatal(err)
		}
		return der
	}
	key, at := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), time.Unix(0, 0).UTC()
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 3, 101, 112}}
	signed := marshal(algorithm, pkix.Name{CommonName: "ca"}.ToRDNSequence(), at, at, []any{[]any{big.NewInt(7), at}})
	signature := asn1.BitString{Bytes: ed25519.Sign(key, signed), BitLength: 8 * ed25519.SignatureSize}
	return marshal(asn1.RawValue{FullBytes: signed}, algorithm, signature), &x509.Certificate{PublicKeyAlgorithm: x509.Ed25519, PublicKey: key.Public()}
}

func TestVersion1ListsAreRead(t *testing.T) {
	der, ca := version1(t)
	l, err := parseList("file", der)
	if err != nil {
		t.Fatal(err)
	}
	if l.serials["7"] != revoked || l.checkSigner(ca) != nil {
		t.Errorf("revoked: %v, signature: %v", l.serials, l.checkSigner(ca))
	}
}

func FuzzParseLists(f *testing.F) {
	der, ca := version1(f)
	f.Add(der)
	f.Add(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
	pki := newPKI(pkiKinds[0], scopeKinds[1])
	for _, s := range scopeKinds {
		f.Add(slices.Concat(pki.lists(s, history{lists: []edition{{number: 1, reason: hold}, {number: 2, base: 1, reason: remove}}})...))
		f.Add(pki.signer.list(edition{number: 2, base: 1, reason: hold}, s.scopes[0], pki.subject.Certificate))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		lists, err := parseLists("file", text)
		if (err == nil) == (len(lists) == 0) {
			t.Fatalf("got %d lists and the error %v", len(lists), err)
		}
		d := &directories{all: lists}
		d.Items(Files{})
		for _, l := range lists {
			if l.serials["7"] != revoked && l.checkSigner(ca) == nil {
				t.Fatal("a changed list has a valid signature")
			}
			if reasons := l.coverage(pki.subject.Certificate); reasons&^allReasons != 0 || (reasons != 0 && (l.unusable || l.base != nil)) {
				t.Fatalf("the list %+v covers the reasons %x", l, reasons)
			}
			if l.follows(l) {
				t.Fatal("a list follows itself")
			}
			new(Lists).whyUnused(d, l)
		}
		if v := d.check(issuance{cert: pki.subject.Certificate, issuer: ca}); v.covered || v.revoked {
			t.Fatalf("lists without the issuer's signature decide the status: %+v", v)
		}
	})
}
