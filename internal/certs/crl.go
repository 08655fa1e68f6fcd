package certs

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/text/unicode/norm"

	"github.com/warrenmq/warren/internal/xslices"
)

const (
	oidDeltaIndicator    = "2.5.29.27"
	oidDistributionPoint = "2.5.29.28"
	oidCertificateIssuer = "2.5.29.29"
	oidCertificatePoints = "2.5.29.31"
	tagDirectoryName     = 4
	tagURI               = 6
	allReasons           = 0x7f80 // the bits 1 to 8 of ReasonFlags

	pemListHeader = "-----BEGIN X509 CRL"
)

var defaultPorts = map[string]string{"http": ":80", "https": ":443", "ldap": ":389"}

// listing is what a list says about a serial number, or 0. A stricter listing has a greater value.
type listing uint8

const (
	released listing = iota + 1
	held
	revoked
)

// reversible has the reason codes certificateHold and removeFromCRL. Every other reason is final.
var reversible = map[int]listing{6: held, 8: released}

// list is a certificate revocation list (RFC 5280, section 5).
type list struct {
	*x509.RevocationList
	file     string
	serials  map[string]listing
	scope    scope
	series   struct{ issuer, keyID, scope string } // equal for lists that replace or update each other
	base     *big.Int                              // for a delta list, the number of the oldest complete list that it updates
	unusable bool                                  // it has an unknown critical extension or is for attribute certificates, so it can only revoke

	signer atomic.Pointer[x509.Certificate] // saves hashing a long list for each handshake
}

// scope is a list's issuing distribution point extension.
type scope struct {
	Point          pointName      `asn1:"optional,tag:0"`
	OnlyUsers      bool           `asn1:"optional,tag:1"`
	OnlyCAs        bool           `asn1:"optional,tag:2"`
	OnlyReasons    asn1.BitString `asn1:"optional,tag:3"`
	Indirect       bool           `asn1:"optional,tag:4"`
	OnlyAttributes bool           `asn1:"optional,tag:5"`
}

type pointName struct {
	Full     []asn1.RawValue                   `asn1:"optional,tag:0"`
	Relative pkix.RelativeDistinguishedNameSET `asn1:"optional,tag:1"`
}

// parseLists parses one list in DER format, or any number in PEM format.
func parseLists(file string, text []byte) (lists []*list, err error) {
	var ders [][]byte
	for block, rest := pem.Decode(text[max(0, bytes.Index(text, []byte(pemListHeader))):]); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "X509 CRL" {
			ders = append(ders, block.Bytes)
		}
	}
	if len(ders) != bytes.Count(text, []byte(pemListHeader)) {
		return nil, errors.New("a PEM block is incomplete")
	} else if len(ders) == 0 {
		ders = [][]byte{text}
	}
	for _, der := range ders {
		l, err := parseList(file, der)
		if err != nil {
			return nil, err
		}
		lists = append(lists, l)
	}
	return lists, nil
}

func parseList(file string, der []byte) (*list, error) {
	parsed, err := parseAnyVersion(der)
	if err != nil {
		return nil, err
	}
	l := &list{RevocationList: parsed, file: file, serials: make(map[string]listing, len(parsed.RevokedCertificateEntries))}
	for _, e := range parsed.RevokedCertificateEntries {
		serial := e.SerialNumber.Text(16)
		l.serials[serial] = max(l.serials[serial], cmp.Or(reversible[e.ReasonCode], revoked))
		l.unusable = l.unusable || slices.ContainsFunc(e.Extensions, func(x pkix.Extension) bool { return x.Critical && x.Id.String() != oidCertificateIssuer })
	}
	// Keep only what is needed later, because the parsed entries are many times larger than the file.
	parsed.RevokedCertificateEntries, parsed.RevokedCertificates = nil, nil //lint:ignore SA1019 the parser also fills this field
	l.series.issuer, l.series.keyID = issuerKey(parsed.Issuer), string(parsed.AuthorityKeyId)
	for _, e := range parsed.Extensions {
		switch e.Id.String() {
		case oidDistributionPoint:
			_, err = asn1.Unmarshal(e.Value, &l.scope)
			l.series.scope, l.unusable = string(e.Value), l.unusable || l.scope.OnlyAttributes
		case oidDeltaIndicator:
			_, err = asn1.Unmarshal(e.Value, &l.base)
		default:
			l.unusable = l.unusable || e.Critical
		}
		if err != nil {
			return nil, fmt.Errorf("its extension %v is malformed", e.Id)
		}
	}
	return l, nil
}

// parseAnyVersion also accepts version 1, which `openssl ca -gencrl` writes unless it has a crlnumber file. That version differs only in
// having no version field, which crypto/x509 insists on.
func parseAnyVersion(der []byte) (*x509.RevocationList, error) {
	var outer struct{ Signed, Algorithm, Signature asn1.RawValue }
	if _, err := asn1.Unmarshal(der, &outer); err != nil || bytes.HasPrefix(outer.Signed.Bytes, []byte{asn1.TagInteger}) {
		return x509.ParseRevocationList(der)
	}
	signed := outer.Signed.FullBytes
	outer.Signed.FullBytes, outer.Signed.Bytes = nil, slices.Concat([]byte{asn1.TagInteger, 1, 1}, outer.Signed.Bytes)
	der, err := asn1.Marshal(outer)
	if err != nil {
		return nil, err
	}
	parsed, err := x509.ParseRevocationList(der)
	if err == nil {
		parsed.RawTBSRevocationList = signed
	}
	return parsed, err
}

func (l *list) checkSigner(ca *x509.Certificate) error {
	if ca.Equal(l.signer.Load()) {
		return nil
	}
	err := l.CheckSignatureFrom(ca)
	if errors.Is(err, x509.ConstraintViolationError{}) && ca.KeyUsage&x509.KeyUsageCRLSign != 0 { // a key only for lists is not a CA
		err = ca.CheckSignature(l.SignatureAlgorithm, l.RawTBSRevocationList, l.Signature)
	}
	if err == nil {
		l.signer.Store(ca)
	}
	return err
}

func (l *list) expired() bool { return !l.NextUpdate.IsZero() && time.Now().After(l.NextUpdate) }

// follows reports whether l is later than old, a list of its series. Numbers and dates must agree, because a restored CA can repeat numbers.
func (l *list) follows(old *list) bool {
	order := l.ThisUpdate.Compare(old.ThisUpdate)
	if l.Number != nil && old.Number != nil && order >= 0 {
		order = l.Number.Cmp(old.Number)
	}
	return order > 0
}

// reaches reports whether l is a delta list with all changes since the list with the given number (RFC 5280, section 5.2.4).
func (l *list) reaches(number *big.Int) bool {
	return l.base != nil && number != nil && l.base.Cmp(number) <= 0
}

// coverage returns the reasons for which the list would name cert if its issuer had revoked it (RFC 5280, section 6.3.3 b and d).
func (l *list) coverage(cert *x509.Certificate) (reasons uint16) {
	s, issuer := &l.scope, generalNameKey(asn1.RawValue{Tag: tagDirectoryName, Bytes: cert.RawIssuer})
	if l.unusable || l.base != nil || (s.OnlyUsers && cert.IsCA) || (s.OnlyCAs && !cert.IsCA) {
		return 0
	}
	names := xslices.Map(s.Point.Full, generalNameKey)
	if s.Point.Relative != nil {
		names = append(names, issuer+nameKey(s.Point.Relative))
	}
	if len(names) == 0 || slices.Contains(names, issuer) { // the issuer's name is a distribution point of all its certificates
		return reasonMask(s.OnlyReasons)
	}
	var points []struct {
		Name    pointName      `asn1:"optional,tag:0"`
		Reasons asn1.BitString `asn1:"optional,tag:1"`
	}
	extension := xslices.Find(cert.Extensions, func(e pkix.Extension) bool { return e.Id.String() == oidCertificatePoints })
	if _, err := asn1.Unmarshal(extension.Value, &points); err != nil {
		return 0
	}
	for _, p := range points {
		if slices.ContainsFunc(p.Name.Full, func(name asn1.RawValue) bool { return slices.Contains(names, generalNameKey(name)) }) {
			reasons |= reasonMask(p.Reasons) & reasonMask(s.OnlyReasons)
		}
	}
	return reasons
}

func reasonMask(flags asn1.BitString) uint16 {
	if flags.Bytes == nil {
		return allReasons
	}
	return binary.BigEndian.Uint16(append(slices.Clip(flags.Bytes), 0, 0)) & allReasons
}

// generalNameKey is equal for names that match (RFC 5280, sections 7.1 and 7.4). Other names match only byte for byte.
func generalNameKey(name asn1.RawValue) string {
	var rdns pkix.RDNSequence
	_, err := asn1.Unmarshal(name.Bytes, &rdns) // a value of an unknown type becomes nil
	if key := strings.Join(xslices.Map(rdns, nameKey), ""); name.Tag == tagDirectoryName && err == nil && !strings.Contains(key, "<nil>") {
		return key
	}
	if u, err := url.Parse(string(name.Bytes)); name.Tag == tagURI && err == nil && u.IsAbs() && !strings.Contains(strings.ToLower(u.RawPath), "%2f") {
		u.Host, u.RawPath = strings.TrimSuffix(strings.ToLower(u.Host), defaultPorts[u.Scheme]), ""
		return u.ResolveReference(u).String() // without dot segments
	}
	return fmt.Sprint(name.Tag, name.Bytes)
}

// nameKey ignores the order and string types of the attributes, and their letter case, Unicode composition and extra spaces.
func nameKey(attributes pkix.RelativeDistinguishedNameSET) string {
	keys := xslices.Map(attributes, func(a pkix.AttributeTypeAndValue) string {
		return fmt.Sprintf("%v=%q", a.Type, strings.Fields(strings.ToLower(norm.NFKC.String(fmt.Sprint(a.Value)))))
	})
	return fmt.Sprint(slices.Sorted(slices.Values(keys)))
}

func issuerKey(name pkix.Name) string { return nameKey(name.Names) }
