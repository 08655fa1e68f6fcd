package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/internal/xslices"
)

var pkiKinds = []pkiKind{
	{name: "one key"},
	{name: "RSA", rsa: true},
	{name: "intermediate CA", subjectIsCA: true},
	{name: "new key", signerUsage: caUsage},
	{name: "key for lists", signerUsage: x509.KeyUsageCRLSign},
}

// scopeKind describes the distribution points of a certificate, and the scopes of its CA's lists.
type scopeKind struct {
	name    string
	points  []byte
	scopes  [][]byte
	covers  audience
	differs string // why Warren decides otherwise than OpenSSL
}

type audience uint8

const (
	users audience = 1 << iota
	authorities
	all = users | authorities
)

func (s scopeKind) coversSubject(p pkiKind) bool {
	if p.subjectIsCA {
		return s.covers&authorities != 0
	}
	return s.covers&users != 0
}

func named(name string, inCertificate, inList []byte, covers audience, differs string) scopeKind {
	return scopeKind{name, sequence(sequence(fullName(inCertificate))), [][]byte{sequence(fullName(inList))}, covers, differs}
}

const (
	yes = "\xff"
	// Two sets of ReasonFlags that complement each other. The first has keyCompromise and certificateHold.
	someReasons, otherReasons = "\x01\x42", "\x07\x3d\x80"

	normalizedURI = "RFC 5280, section 7.4, normalizes URIs, but OpenSSL compares their bytes"
)

var (
	uriA, uriB = uri("http://ca.test/a.crl"), uri("http://ca.test/b.crl")
	pointA     = sequence(sequence(fullName(uriA)))
)

var scopeKinds = []scopeKind{
	{"no scope", nil, [][]byte{nil}, all, ""},
	named("URI", uriA, uriA, all, ""),
	named("another URI", uriA, uriB, 0, ""),
	named("case of the path", uriA, uri("http://ca.test/A.crl"), 0, ""),
	named("another port", uriA, uri("http://ca.test:8080/a.crl"), 0, ""),
	named("escaped slash", uri("http://ca.test/a/b"), uri("http://ca.test/a%2Fb"), 0, ""),
	named("case of the host", uriA, uri("HTTP://CA.test/a.crl"), all, normalizedURI),
	named("port, dots and escapes", uriA, uri("http://ca.test:80/x/../%61.crl"), all, normalizedURI),
	named("LDAP URI", uri("ldap:///CN=CRL%201,DC=test?list?base"), uri("ldap:///CN=CRL%201,DC=test?list?base"), all, ""),
	named("DNS name", primitive(2, "ca.test"), primitive(2, "ca.test"), all, ""),
	named("another type of name", primitive(2, "ca.test"), uri("ca.test"), 0, ""),
	named("directory name", directoryName("CRL1"), directoryName("CRL1"), all, ""),
	named("another directory name", directoryName("CRL1"), directoryName("CRL2"), 0, ""),
	named("order of a directory name", directoryName("a", "b"), directoryName("b", "a"), 0, ""),
	named("case, spaces and string type", directoryName("CRL 1"), directoryName(asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte(" crl  1 ")}), all, ""),
	named("composed letters", directoryName("\u00c9"), directoryName("e\u0301"), all, "RFC 5280, section 7.1, normalizes Unicode, but OpenSSL only ASCII"),
	named("UniversalString", directoryName(asn1.RawValue{Tag: 28, Bytes: []byte("\x00\x00\x00a")}), directoryName(asn1.RawValue{Tag: 28, Bytes: []byte("\x00\x00\x00b")}), 0, ""),
	named("one of several names", slices.Concat(directoryName("CRL1"), uriA), slices.Concat(uriB, uriA), all, ""),
	named("the issuer's name", uriA, directoryName("ca"), all, "RFC 5280, at the end of section 6.3.3, makes the issuer's name a distribution point"),
	{"relative name", sequence(sequence(fullName(directoryName("ca", "CRL1")))), [][]byte{sequence(tagged(0, tagged(1, must(asn1.Marshal(commonName("CRL1"))))))}, all, ""},
	{"another relative name", sequence(sequence(fullName(directoryName("CRL1")))), [][]byte{sequence(tagged(0, tagged(1, must(asn1.Marshal(commonName("CRL1"))))))}, 0, ""},
	{"only the certificate has a point", pointA, [][]byte{nil}, all, ""},
	{"only the list has a point", nil, [][]byte{sequence(fullName(uriA))}, 0, ""},
	{"second point", sequence(sequence(fullName(uriB)), sequence(fullName(uriA))), [][]byte{sequence(fullName(uriA))}, all, ""},
	{"only users", nil, [][]byte{sequence(primitive(1, yes))}, users, ""},
	{"only CAs", nil, [][]byte{sequence(primitive(2, yes))}, authorities, ""},
	{"only attribute certificates", nil, [][]byte{sequence(primitive(5, yes))}, 0, ""},
	{"some reasons", nil, [][]byte{sequence(primitive(3, someReasons))}, 0, ""},
	{"all reasons in two lists", nil, [][]byte{sequence(primitive(3, someReasons)), sequence(primitive(3, otherReasons))}, all, ""},
	{"a point for some reasons", sequence(sequence(fullName(uriA), primitive(1, someReasons))), [][]byte{sequence(fullName(uriA))}, 0, ""},
	{
		"all reasons in two points", sequence(sequence(fullName(uriA), primitive(1, someReasons)), sequence(fullName(uriB), primitive(1, otherReasons))),
		[][]byte{sequence(fullName(uriA)), sequence(fullName(uriB))}, all, "",
	},
}

type outcome string

const (
	good    outcome = "good"
	refused outcome = "revoked"
	unknown outcome = "unknown"
)

// history is a series of lists, and the status that it gives a certificate in its scope.
type history struct {
	name    string
	lists   []edition
	want    outcome
	differs string // why Warren decides otherwise than OpenSSL
}

const (
	final      = "only a hold can end (RFC 5280, section 5.3.1), but OpenSSL trusts the last list"
	anyList    = "every list of the CA can revoke, but OpenSSL reads only those that it has selected"
	staleDelta = "RFC 5280 uses only a current delta list, but OpenSSL 3.0 also an expired one"
)

var histories = []history{
	{"not listed", []edition{{number: 1}}, good, ""},
	{"revoked", []edition{{number: 1, reason: compromised}}, refused, ""},
	{"revoked without a reason", []edition{{number: 1, reason: noReason}}, refused, ""},
	{"held", []edition{{number: 1, reason: hold}}, refused, ""},
	{"expired", []edition{{number: 1, expired: true}}, unknown, ""},
	{"expired and revoked", []edition{{number: 1, reason: compromised, expired: true}}, refused, ""},
	{"expired and renewed", []edition{{number: 1, expired: true}, {number: 2}}, good, ""},
	{"issued in the future", []edition{{number: 1, hour: 900}}, good, "RFC 5280 does not check thisUpdate, and a CA's fast clock must not lock out its peers"},
	{"critical extension", []edition{{number: 1, critical: true}}, unknown, ""},
	{"critical entry", []edition{{number: 1, criticalItem: true}}, unknown, ""},
	{"revoked later", []edition{{number: 1}, {number: 2, reason: compromised}}, refused, ""},
	{"held later", []edition{{number: 2, reason: hold}, {number: 1}}, refused, ""},
	{"omitted later", []edition{{number: 1, reason: compromised}, {number: 2}}, refused, final},
	{"revoked in another scope", []edition{{number: 1}, {number: 2, reason: compromised, otherScope: true}}, refused, anyList},

	{"released", []edition{{number: 1, reason: hold}, {number: 2}}, good, ""},
	{"released by an expired list", []edition{{number: 1, reason: hold}, {number: 2, expired: true}}, refused, ""},
	{"released by a future list", []edition{{number: 1, reason: hold}, {number: 2, hour: 900}}, refused, ""},
	{"released by an unusable list", []edition{{number: 1, reason: hold}, {number: 2, critical: true}}, refused, ""},
	{"released in another scope", []edition{{number: 1, reason: hold}, {number: 2, otherScope: true}}, refused, ""},
	{"released with an earlier date", []edition{{number: 1, reason: hold, hour: 5}, {number: 2}}, refused, ""},
	{"released with a lower number", []edition{{number: 2, reason: hold}, {number: 1, hour: 5}}, refused, "OpenSSL orders complete lists only by date"},

	{"only a delta", []edition{{number: 2, base: 1}}, unknown, ""},
	{"empty delta", []edition{{number: 1}, {number: 2, base: 1}}, good, ""},
	{"delta revokes", []edition{{number: 1}, {number: 2, base: 1, reason: compromised}}, refused, ""},
	{"delta holds", []edition{{number: 1}, {number: 2, base: 1, reason: hold}}, refused, ""},
	{"delta keeps a hold", []edition{{number: 1, reason: hold}, {number: 2, base: 1}}, refused, ""},
	{"delta releases", []edition{{number: 1, reason: hold}, {number: 2, base: 1, reason: remove}}, good, ""},
	{"delta of an older base releases", []edition{{number: 2, reason: hold}, {number: 3, base: 1, reason: remove}}, good, ""},
	{"delta of a newer base releases", []edition{{number: 1, reason: hold}, {number: 3, base: 2, reason: remove}}, refused, ""},
	{"delta of a newer base revokes", []edition{{number: 1}, {number: 3, base: 2, reason: compromised}}, refused, anyList},
	{"delta of another scope releases", []edition{{number: 1, reason: hold}, {number: 2, base: 1, reason: remove, otherScope: true}}, refused, ""},
	{"delta removes a revocation", []edition{{number: 1, reason: compromised}, {number: 2, base: 1, reason: remove}}, refused, final},
	{"expired delta releases", []edition{{number: 1, reason: hold}, {number: 2, base: 1, reason: remove, expired: true}}, refused, staleDelta},
	{"expired delta", []edition{{number: 1}, {number: 2, base: 1, expired: true}}, good, ""},
	{"delta of an expired list", []edition{{number: 1, expired: true}, {number: 2, base: 1}}, good, ""},
	{"newer delta of an expired list", []edition{{number: 1, expired: true}, {number: 3, base: 2}}, unknown, ""},
	{"held again after a delta", []edition{{number: 2, base: 1, reason: remove}, {number: 3, reason: hold}}, refused, ""},
	{"released after a delta", []edition{{number: 2, base: 1, reason: hold}, {number: 3}}, good, ""},
	{"second delta releases", []edition{{number: 1}, {number: 3, base: 1, reason: remove}, {number: 2, base: 1, reason: hold}}, good, ""},
	{"second delta holds again", []edition{{number: 1, reason: hold}, {number: 3, base: 1, reason: hold}, {number: 2, base: 1, reason: remove}}, refused, ""},
	{"second delta drops the release", []edition{{number: 1, reason: hold}, {number: 3, base: 1}, {number: 2, base: 1, reason: remove}}, refused, ""},
}

// combine calls test for each scope with each history. The kinds of PKI take turns, unless the tier is long.
func combine(t *testing.T, test func(*testing.T, pkiKind, scopeKind, history, *pki)) {
	for i, s := range scopeKinds {
		for j, kind := range pkiKinds {
			p := newPKI(kind, s)
			for k, h := range histories {
				if testtier.Long || i == 0 || k == 0 || (i+j+k)%len(pkiKinds) == 0 {
					t.Run(s.name+"/"+h.name+"/"+kind.name, func(t *testing.T) { test(t, kind, s, h, p) })
				}
			}
		}
	}
}

func outcomeOf(err error) outcome {
	switch {
	case err == nil:
		return good
	case strings.Contains(err.Error(), "is revoked by"):
		return refused
	}
	return unknown
}

func TestListsAreSelectedByScopeAndNumber(t *testing.T) {
	combine(t, func(t *testing.T, kind pkiKind, s scopeKind, h history, p *pki) {
		want := h.want
		if want == good && !s.coversSubject(kind) {
			want = unknown
		}
		if s.name == "only attribute certificates" && slices.ContainsFunc(h.lists, func(e edition) bool { return e.reason == hold }) {
			want = refused // an unusable list releases nothing
		}
		dir, cas := writeLists(t, p.lists(s, h)...), p.cas()
		for _, check := range []CRLCheck{CheckChain, CheckBestEffort} {
			l, want := openLists(check, dir, cas), want
			err := l.Check([][]*x509.Certificate{p.chain}, cas)
			status := l.Status()[0]
			expired := slices.ContainsFunc(status.Items, func(item Item) bool { return item.NotAfter.Before(now) })
			if want == unknown && len(status.Missing) == 0 && !expired {
				t.Errorf("check %d: the unknown status is not reported", check)
			}
			if want == good && len(status.Missing)+len(status.Unused) > 0 {
				t.Errorf("check %d reports %q and %q", check, status.Missing, status.Unused)
			}
			if want == unknown && check == CheckBestEffort {
				want = good
			}
			if got := outcomeOf(err); got != want {
				t.Errorf("check %d: got %s (%v), want %s", check, got, err, want)
			}
		}
	})
}

func TestAHoldDoesNotEndInDoubt(t *testing.T) {
	p := newPKI(pkiKind{signerUsage: caUsage}, scopeKinds[0])
	held, later, delta := edition{number: 1, reason: hold}, edition{number: 2}, edition{number: 2, base: 1, reason: remove}
	subject, indirect := p.subject.Certificate, sequence(primitive(4, yes))
	sameKeyID := issued{p.issuer.Certificate, p.signer.key}
	for name, lists := range map[string][][]byte{
		"another key's list":      {p.issuer.list(held, nil, subject), p.signer.list(later, nil, subject)},
		"another key's delta":     {p.issuer.list(held, nil, subject), p.signer.list(delta, nil, subject)},
		"only the key ID matches": {p.issuer.list(held, nil, subject), sameKeyID.list(later, nil, subject)},
		"the same number":         {p.issuer.list(held, nil, subject), p.issuer.list(edition{number: 1, hour: 5}, nil, subject)},
		"an indirect delta":       {p.issuer.list(held, indirect, subject), p.issuer.list(delta, indirect, subject)},
	} {
		if err := openLists(CheckBestEffort, writeLists(t, lists...), p.cas()).Check([][]*x509.Certificate{p.chain}, p.cas()); outcomeOf(err) != refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestListsWithoutEffectAreReportedInEveryMode(t *testing.T) {
	p := newPKI(pkiKinds[0], scopeKinds[0])
	noSigner, unknownCA := p.root.issue("no signer", x509.KeyUsageCertSign, nil, nil), issued{}.issue("unknown CA", caUsage, nil, nil)
	idle := p.root.issue("idle", caUsage, nil, nil)
	cas := ParseCAs(pemOf(p.root.Certificate, noSigner.Certificate, idle.Certificate)) // the peer sends its issuer
	const unsigned = "is not signed by"
	for name, tc := range map[string]struct {
		list          []byte
		before, after string // the first peer
	}{
		"a CA without peers":     {idle.cleanList(), "", ""},
		"an older list":          {p.issuer.list(edition{number: 1, hour: -5, expired: true}, nil, nil), "", ""},
		"a delta":                {p.issuer.list(edition{number: 2, base: 1}, nil, nil), "", ""},
		"a delta without base":   {p.issuer.list(edition{number: 3, base: 2}, nil, nil), "number 2 or later", "number 2 or later"},
		"a critical extension":   {p.issuer.list(edition{number: 2, critical: true}, nil, nil), "critical", "critical"},
		"attribute certificates": {p.issuer.list(edition{number: 1}, sequence(primitive(5, yes)), nil), "attribute", "attribute"},
		"an indirect list":       {idle.list(edition{number: 1}, sequence(primitive(4, yes)), nil), "indirect", "indirect"},
		"no cRLSign":             {noSigner.cleanList(), unsigned, unsigned},
		"an unknown key":         {p.root.issue("idle", caUsage, nil, nil).cleanList(), unsigned, unsigned},
		"an unknown CA":          {unknownCA.cleanList(), "", unsigned},
	} {
		for _, check := range []CRLCheck{CheckChain, CheckPeer, CheckBestEffort} {
			dir := writeLists(t, tc.list, p.root.cleanList(), p.issuer.cleanList())
			l, file := openLists(check, dir, cas), filepath.Join(dir, "0.crl")
			reports := func(want string) {
				t.Helper()
				l.Refresh()
				unused := l.Status()[0].Unused
				if len(unused) != min(len(want), 1) || (want != "" && !(strings.Contains(unused[0], want) && strings.Contains(unused[0], file))) {
					t.Errorf("%s, check %d: got %q, want %q", name, check, unused, want)
				}
			}
			reports(tc.before)
			if err := l.Check([][]*x509.Certificate{p.chain}, cas); err != nil {
				t.Errorf("%s, check %d: %v", name, check, err)
			}
			reports(tc.after)
			if err := os.WriteFile(file, p.issuer.list(edition{number: 9}, nil, nil), 0o600); err != nil {
				t.Fatal(err)
			}
			reports("") // the issuer stays known for its renewed list
		}
	}
}

func TestOnlyListsThatNeedRenewalAreItems(t *testing.T) {
	ca := issued{}.issue("ca", caUsage, nil, nil)
	for want, editions := range map[string][]edition{
		"[1.crl]":       {{number: 1, expired: true}, {number: 2}, {number: 2}},
		"[0.crl 2.crl]": {{number: 1}, {number: 2, base: 1, expired: true}, {number: 3, base: 1}},
		"[2.crl]":       {{number: 1, expired: true}, {number: 2, base: 1, expired: true}, {number: 3}},
		"[0.crl 1.crl]": {{number: 1}, {number: 2, base: 1, expired: true}},
	} {
		dir := writeLists(t, xslices.Map(editions, func(e edition) []byte { return ca.list(e, nil, nil) })...)
		if got := xslices.Map(openLists(CheckChain, dir, nil).Status()[0].Items, func(i Item) string { return filepath.Base(i.File) }); fmt.Sprint(got) != want {
			t.Errorf("%+v: got %v, want %s", editions, got, want)
		}
	}
}

func TestMalformedExtensionsAreRejected(t *testing.T) {
	ca := issued{}.issue("ca", caUsage, nil, nil)
	if _, err := parseList("file", ca.list(edition{number: 1}, asn1.NullBytes, nil)); err == nil || !strings.Contains(err.Error(), oidDistributionPoint) {
		t.Errorf("got %v", err)
	}
}

func TestLowerASCIIKeepsOtherLetters(t *testing.T) {
	if got := lowerASCII("AZ.\u212a\u0130"); got != "az.\u212a\u0130" {
		t.Errorf("got %q", got)
	}
}
