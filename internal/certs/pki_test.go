package certs

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// tagged encodes a constructed value with a context-specific tag.
func tagged(tag int, content ...[]byte) []byte {
	return must(asn1.Marshal(asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, IsCompound: true, Bytes: slices.Concat(content...)}))
}

func primitive(tag int, content string) []byte {
	return must(asn1.Marshal(asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, Bytes: []byte(content)}))
}

func sequence(content ...[]byte) []byte {
	return must(asn1.Marshal(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: slices.Concat(content...)}))
}

func commonName(value any) pkix.AttributeTypeAndValue {
	return pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: value}
}

// directoryName encodes a general name that consists of common names.
func directoryName(values ...any) []byte {
	var name pkix.RDNSequence
	for _, value := range values {
		name = append(name, pkix.RelativeDistinguishedNameSET{commonName(value)})
	}
	return tagged(tagDirectoryName, must(asn1.Marshal(name)))
}

func uri(text string) []byte          { return primitive(tagURI, text) }
func fullName(names ...[]byte) []byte { return tagged(0, tagged(0, names...)) }

func extension(id int, critical bool, value []byte) pkix.Extension {
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, id}, Critical: critical, Value: value}
}

type issued struct {
	*x509.Certificate
	key crypto.Signer
}

const caUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign

var rsaKey = sync.OnceValue(func() crypto.Signer { return must(rsa.GenerateKey(rand.Reader, 2048)) })

// issue signs a certificate. The zero issued makes a root CA. key and points may be nil.
func (ca issued) issue(name string, usage x509.KeyUsage, key crypto.Signer, points []byte) issued {
	if key == nil {
		key = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	}
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(1, 0, 0),
		KeyUsage: usage, BasicConstraintsValid: true, IsCA: usage&x509.KeyUsageCertSign != 0, SubjectKeyId: []byte(rand.Text()),
	}
	if points != nil {
		c.ExtraExtensions = []pkix.Extension{extension(31, false, points)}
	}
	if ca.key == nil {
		ca = issued{c, key}
	}
	return issued{must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, c, ca.Certificate, key.Public(), ca.key)))), key}
}

// The reason codes. crypto/x509 omits the code 0, which here means that the certificate is not listed.
const (
	compromised = 1
	hold        = 6
	remove      = 8
	noReason    = -1
)

// edition describes one list of a series.
type edition struct {
	number, base int // base is 0 for a complete list
	reason       int
	hour         int // when it was issued, if not at the hour that equals its number; the hour 100 is now
	expired      bool
	critical     bool // it has an unknown critical extension
	criticalItem bool // so has the entry of another certificate
	otherScope   bool
}

var now = time.Now()

// list signs a list in DER format. scope is its issuing distribution point, and may be nil.
func (ca issued) list(e edition, scope []byte, subject *x509.Certificate) []byte {
	l := &x509.RevocationList{
		Number: big.NewInt(int64(e.number)), ThisUpdate: now.Add(time.Duration(cmp.Or(e.hour, e.number)-100) * time.Hour), NextUpdate: now.AddDate(0, 6, 0),
	}
	unknown := extension(99, true, asn1.NullBytes)
	other := x509.RevocationListEntry{SerialNumber: big.NewInt(7), RevocationTime: l.ThisUpdate}
	if e.criticalItem {
		other.ExtraExtensions = []pkix.Extension{unknown}
	}
	l.RevokedCertificateEntries = []x509.RevocationListEntry{other}
	if e.reason != 0 {
		l.RevokedCertificateEntries = append(l.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: subject.SerialNumber, RevocationTime: l.ThisUpdate, ReasonCode: max(e.reason, 0)})
	}
	if e.expired {
		l.NextUpdate = now.Add(-time.Hour)
	}
	if e.otherScope {
		scope = sequence(fullName(uri("http://ca.test/other.crl")))
	}
	if scope != nil {
		l.ExtraExtensions = append(l.ExtraExtensions, extension(28, true, scope))
	}
	if e.base > 0 {
		l.ExtraExtensions = append(l.ExtraExtensions, extension(27, true, must(asn1.Marshal(e.base))))
	} else { // OpenSSL uses delta lists only if this extension announces them
		l.ExtraExtensions = append(l.ExtraExtensions, extension(46, false, sequence(sequence(fullName(uri("http://ca.test/delta.crl"))))))
	}
	if e.critical {
		l.ExtraExtensions = append(l.ExtraExtensions, unknown)
	}
	signer := *ca.Certificate
	signer.KeyUsage |= x509.KeyUsageCRLSign // so that crypto/x509 also signs invalid lists
	return must(x509.CreateRevocationList(rand.Reader, l, &signer, ca.key))
}

func (ca issued) cleanList() []byte { return ca.list(edition{number: 1}, nil, nil) }

// pki has a certificate, subject, whose issuer is named "ca". Its other CAs have lists that revoke nothing.
type pki struct {
	root, issuer, signer, subject issued
	chain                         []*x509.Certificate
	otherLists                    [][]byte
}

type pkiKind struct {
	name        string
	rsa         bool
	subjectIsCA bool
	signerUsage x509.KeyUsage // of the CA's second key, if that signs its lists
}

func newPKI(kind pkiKind, s scopeKind) *pki {
	p := &pki{root: issued{}.issue("root", caUsage, nil, nil)}
	p.otherLists = [][]byte{p.root.cleanList()}
	var key crypto.Signer
	if kind.rsa {
		key = rsaKey()
	}
	p.issuer = p.root.issue("ca", caUsage, key, nil)
	if p.signer = p.issuer; kind.signerUsage != 0 {
		p.signer = p.root.issue("ca", kind.signerUsage, nil, nil)
	}
	if kind.subjectIsCA {
		p.subject = p.issuer.issue("sub", caUsage, nil, s.points)
		p.chain = append(p.chain, p.subject.issue("peer", x509.KeyUsageDigitalSignature, nil, nil).Certificate)
		p.otherLists = append(p.otherLists, p.subject.cleanList())
	} else {
		p.subject = p.issuer.issue("peer", x509.KeyUsageDigitalSignature, nil, s.points)
	}
	p.chain = append(p.chain, p.subject.Certificate, p.issuer.Certificate, p.root.Certificate)
	return p
}

// lists returns all lists in PEM format. The history belongs to the first scope.
func (p *pki) lists(s scopeKind, h history) [][]byte {
	lists := slices.Clone(p.otherLists)
	for _, e := range h.lists {
		lists = append(lists, p.signer.list(e, s.scopes[0], p.subject.Certificate))
	}
	for _, scope := range s.scopes[1:] {
		lists = append(lists, p.signer.list(edition{number: 1}, scope, nil))
	}
	for i, der := range lists {
		lists[i] = pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
	}
	return lists
}

func (p *pki) cas() *CAs { return ParseCAs(pemOf(p.root.Certificate, p.signer.Certificate)) }

func pemOf(all ...*x509.Certificate) (text []byte) {
	for _, c := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// writeLists writes each list to a file in a new directory.
func writeLists(t *testing.T, lists ...[]byte) (dir string) {
	dir = t.TempDir()
	for i, text := range lists {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".crl")), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func openLists(check CRLCheck, dir string, cas *CAs) *Lists {
	l := must(Revocation{Check: check, Dirs: dir}.Open(nil))
	l.SetCAs(cas)
	return l
}
