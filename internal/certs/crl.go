package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"slices"
	"sync/atomic"
)

const (
	oidDeltaIndicator    = "2.5.29.27"
	oidDistributionPoint = "2.5.29.28"
	reasonRemoveFromCRL  = 8
	tagURI               = 6

	pemListHeader = "-----BEGIN X509 CRL"
)

// list is a certificate revocation list (RFC 5280, section 5).
type list struct {
	*x509.RevocationList
	revoked map[string]struct{} // serial numbers
	scope   scope
	scopeID string // equal for lists of an issuer that replace each other
	partial bool   // the list can revoke a certificate, but cannot show that one is not revoked

	signer atomic.Pointer[x509.Certificate] // saves hashing a long list for each handshake
}

// scope is the issuing distribution point extension.
type scope struct {
	Point struct {
		Names    []asn1.RawValue `asn1:"optional,tag:0"`
		Relative asn1.RawValue   `asn1:"optional,tag:1"`
	} `asn1:"optional,tag:0"`
	OnlyUsers      bool           `asn1:"optional,tag:1"`
	OnlyCAs        bool           `asn1:"optional,tag:2"`
	OnlyReasons    asn1.BitString `asn1:"optional,tag:3"`
	Indirect       bool           `asn1:"optional,tag:4"`
	OnlyAttributes bool           `asn1:"optional,tag:5"`
}

// parseLists parses one list in DER format, or any number in PEM format.
func parseLists(text []byte) (lists []*list, err error) {
	start := bytes.Index(text, []byte(pemListHeader))
	if start < 0 {
		l, err := parseList(text)
		if err != nil {
			return nil, err
		}
		return []*list{l}, nil
	}
	for block, rest := pem.Decode(text[start:]); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "X509 CRL" {
			continue
		}
		l, err := parseList(block.Bytes)
		if err != nil {
			return nil, err
		}
		lists = append(lists, l)
	}
	if len(lists) != bytes.Count(text, []byte(pemListHeader)) {
		return nil, errors.New("a PEM block is incomplete")
	}
	return lists, nil
}

func parseList(der []byte) (*list, error) {
	parsed, err := parseAnyVersion(der)
	if err != nil {
		return nil, err
	}
	l := &list{RevocationList: parsed, revoked: make(map[string]struct{}, len(parsed.RevokedCertificateEntries))}
	for _, e := range parsed.RevokedCertificateEntries {
		if e.ReasonCode != reasonRemoveFromCRL {
			l.revoked[e.SerialNumber.Text(16)] = struct{}{}
		}
	}
	// Keep only what is needed later, because the parsed entries are many times larger than the file.
	l.RevocationList = &x509.RevocationList{
		Issuer: parsed.Issuer, ThisUpdate: parsed.ThisUpdate, NextUpdate: parsed.NextUpdate, AuthorityKeyId: parsed.AuthorityKeyId,
		RawTBSRevocationList: parsed.RawTBSRevocationList, Signature: parsed.Signature, SignatureAlgorithm: parsed.SignatureAlgorithm,
	}
	for _, e := range parsed.Extensions {
		if id := e.Id.String(); id != oidDistributionPoint {
			l.partial = l.partial || e.Critical || id == oidDeltaIndicator
			continue
		}
		if _, err := asn1.Unmarshal(e.Value, &l.scope); err != nil {
			return nil, errors.New("its issuing distribution point is malformed")
		}
		l.scopeID = string(e.Value)
	}
	s := &l.scope
	l.partial = l.partial || s.OnlyReasons.BitLength > 0 || s.OnlyAttributes || len(s.Point.Relative.FullBytes) > 0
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
	if err == nil {
		l.signer.Store(ca)
	}
	return err
}

// covers reports whether the list would name cert if its issuer had revoked it.
func (l *list) covers(cert *x509.Certificate) bool {
	s := &l.scope
	if l.partial || (s.OnlyUsers && cert.IsCA) || (s.OnlyCAs && !cert.IsCA) {
		return false
	}
	return len(s.Point.Names) == 0 || slices.ContainsFunc(s.Point.Names, func(name asn1.RawValue) bool {
		return name.Tag == tagURI && slices.Contains(cert.CRLDistributionPoints, string(name.Bytes))
	})
}
