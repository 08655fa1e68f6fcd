package certs

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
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
	l, err := parseList(der)
	if err != nil {
		t.Fatal(err)
	}
	if _, revoked := l.revoked["7"]; !revoked || l.checkSigner(ca) != nil {
		t.Errorf("revoked: %v, signature: %v", l.revoked, l.checkSigner(ca))
	}
}

func FuzzParseLists(f *testing.F) {
	der, ca := version1(f)
	f.Add(der)
	f.Add(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
	f.Fuzz(func(t *testing.T, text []byte) {
		lists, err := parseLists(text)
		if (err == nil) == (len(lists) == 0) {
			t.Fatalf("got %d lists and the error %v", len(lists), err)
		}
		for _, l := range lists {
			if _, revoked := l.revoked["7"]; !revoked && l.checkSigner(ca) == nil {
				t.Fatal("a changed list has a valid signature")
			}
		}
	})
}
