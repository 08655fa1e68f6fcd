package auth

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// CertLogin selects the client certificate field to use as the user name (compatibility row B9).
type CertLogin struct {
	From     CertField
	SANType  SANType // used only with SubjectAltName
	SANIndex int     // with SubjectAltName: zero-based index among the names of SANType
}

// CertField is a part of a certificate. The zero value is RabbitMQ's default.
type CertField uint8

const (
	DistinguishedName CertField = iota
	CommonName
	SubjectAltName
)

// SANType is a kind of subject alternative name.
type SANType uint8

const (
	SANDNS SANType = iota
	SANEmail
	SANURI
	SANIP
)

// Name returns the user name from the verified client certificate.
func (l CertLogin) Name(state *tls.ConnectionState) (string, error) {
	switch {
	case state == nil:
		return "", errors.New("not a TLS-enabled connection")
	case len(state.PeerCertificates) == 0:
		return "", errors.New("connection peer presented no TLS (x.509) certificate")
	case len(state.VerifiedChains) == 0:
		return "", errors.New("the client's certificate was not verified")
	}
	cert := state.PeerCertificates[0]
	name := ""
	switch l.From {
	case DistinguishedName:
		name = Subject(cert.RawSubject)
	case CommonName:
		name = commonName(cert)
	case SubjectAltName:
		if names := l.alternatives(cert); l.SANIndex < len(names) {
			name = names[l.SANIndex]
		}
	}
	if name == "" {
		return "", errors.New("no name found in the client's certificate")
	}
	return name, nil
}

func (l CertLogin) alternatives(cert *x509.Certificate) (names []string) {
	switch l.SANType {
	case SANDNS:
		return cert.DNSNames
	case SANEmail:
		return cert.EmailAddresses
	case SANURI:
		for _, uri := range cert.URIs {
			names = append(names, uri.String())
		}
	case SANIP:
		for _, ip := range cert.IPAddresses {
			names = append(names, ip.String())
		}
	}
	return names
}

var oidCommonName = asn1.ObjectIdentifier{2, 5, 4, 3}

// commonName returns the subject's common names, joined with commas.
func commonName(cert *x509.Certificate) string {
	var names []string
	for _, part := range cert.Subject.Names {
		if part.Type.Equal(oidCommonName) {
			names = append(names, fmt.Sprint(part.Value))
		}
	}
	return strings.Join(names, ",")
}

// attributes maps the OIDs in a distinguished name to RabbitMQ's names for them.
var attributes = map[string]string{
	"2.5.4.4": "SN", "2.5.4.42": "GIVENNAME", "2.5.4.43": "INITIALS", "2.5.4.44": "GENERATIONQUALIFIER", "2.5.4.3": "CN", "2.5.4.7": "L",
	"2.5.4.8": "ST", "2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "TITLE", "2.5.4.6": "C", "2.5.4.5": "SERIALNUMBER", "2.5.4.65": "PSEUDONYM",
	"0.9.2342.19200300.100.1.25": "DC", "1.2.840.113549.1.9.1": "EMAILADDRESS", "0.9.2342.19200300.100.1.1": "UID",
}

// Subject formats a distinguished name as RabbitMQ does (RFC 4514), last component first. It returns "" for invalid
// input.
func Subject(raw []byte) string {
	var name pkix.RDNSequence
	if rest, err := asn1.Unmarshal(raw, &name); err != nil || len(rest) > 0 {
		return ""
	}
	var parts []string
	for _, set := range slices.Backward(name) {
		var some []string
		for _, a := range set {
			key, known := attributes[a.Type.String()]
			if !known {
				key = a.Type.String()
			}
			some = append(some, key+"="+escapeValue(fmt.Sprint(a.Value)))
		}
		parts = append(parts, strings.Join(some, "+"))
	}
	return strings.Join(parts, ",")
}

// escapeValue escapes a value for a distinguished name. It escapes special characters and all bytes outside printable ASCII.
func escapeValue(value string) string {
	var b strings.Builder
	for i := range len(value) {
		c := value[i]
		switch {
		case i == 0 && (c == ' ' || c == '#'), i == len(value)-1 && c == ' ', strings.IndexByte(`"+,;<>\`, c) >= 0:
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < 32 || c >= 126:
			fmt.Fprintf(&b, `\%02X`, c)
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}
