package auth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"math/big"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// clientCertState returns the state of a TLS connection with a client certificate.
func clientCertState(t *testing.T, verified bool) *tls.ConnectionState {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject: pkix.Name{
			CommonName: "anna", Organization: []string{"Warren, Ltd. "}, Country: []string{"ÅL"},
			ExtraNames: []pkix.AttributeTypeAndValue{
				{Type: asn1.ObjectIdentifier{2, 5, 4, 6}, Value: "DE"},
				{Type: asn1.ObjectIdentifier{2, 5, 4, 10}, Value: "#Warren, ü "},
				{Type: asn1.ObjectIdentifier{1, 2, 3}, Value: "x"},
				{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: "a@b"},
				{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "anna"},
			},
		},
		DNSNames: []string{"one.example", "two.example"}, EmailAddresses: []string{"anna@example"},
		URIs: []*url.URL{{Scheme: "spiffe", Host: "warren", Path: "/anna"}}, IPAddresses: []net.IP{net.IPv4(10, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	state := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}
	if verified {
		state.VerifiedChains = [][]*x509.Certificate{{cert}}
	}
	return state
}

func TestB9UserNameFromCertificate(t *testing.T) {
	good := clientCertState(t, true)
	for _, tt := range []struct {
		name  string
		login CertLogin
		tls   *tls.ConnectionState
		want  string
	}{
		{"the distinguished name", CertLogin{}, good, `CN=anna,EMAILADDRESS=a@b,1.2.3=x,O=\#Warren\, \C3\BC\ ,C=DE`},
		{"the common name", CertLogin{From: CommonName}, good, "anna"},
		{"a DNS name", CertLogin{From: SubjectAltName}, good, "one.example"},
		{"the second one", CertLogin{From: SubjectAltName, SANIndex: 1}, good, "two.example"},
		{"an index out of range", CertLogin{From: SubjectAltName, SANIndex: 2}, good, ""},
		{"an address", CertLogin{From: SubjectAltName, SANType: SANEmail}, good, "anna@example"},
		{"a URI", CertLogin{From: SubjectAltName, SANType: SANURI}, good, "spiffe://warren/anna"},
		{"an IP address", CertLogin{From: SubjectAltName, SANType: SANIP}, good, "10.0.0.1"},
		{"an unverified certificate", CertLogin{}, clientCertState(t, false), ""},
		{"no certificate", CertLogin{}, &tls.ConnectionState{}, ""},
	} {
		c := New(Config{
			User:       func(name string) (User, bool) { return User{Name: name}, true },
			Mechanisms: []string{External}, CertLogin: tt.login,
		})
		id, err := c.Login(t.Context(), Attempt{Mechanism: External, TLS: tt.tls, Peer: tcp("10.0.0.1")})
		if tt.want == "" {
			if !errors.Is(err, ErrRefused) {
				t.Errorf("%s: %v, %v", tt.name, id, err)
			}
			continue
		}
		if err != nil || id.Name != tt.want {
			t.Errorf("%s: %+v, %v; want %s", tt.name, id, err, tt.want)
		}
	}
}

func TestOnlyUsableMechanismsAreOffered(t *testing.T) {
	all := []string{Plain, External, Anonymous}
	users := func(name string) (User, bool) { return User{Name: name}, name == "visitor" || name == "guest" }
	plain, secured := Attempt{Peer: tcp("10.0.0.1")}, Attempt{Peer: tcp("10.0.0.1"), TLS: &tls.ConnectionState{}}
	closed := New(Config{User: users, Mechanisms: all})
	open := New(Config{User: users, Mechanisms: all, AnonymousUser: "visitor"})
	for _, tt := range []struct {
		name string
		got  []string
		want string
	}{
		{"without TLS", closed.Offer(plain), "PLAIN"},
		{"with TLS", closed.Offer(secured), "PLAIN EXTERNAL"},
		{"with a user for everybody", open.Offer(plain), "PLAIN ANONYMOUS"},
		{"by default", New(Config{}).Offer(secured), "PLAIN AMQPLAIN"},
	} {
		if got := strings.Join(tt.got, " "); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
	plain.Mechanism = Anonymous
	if id, err := open.Login(t.Context(), plain); err != nil || id.Name != "visitor" {
		t.Errorf("ANONYMOUS: %+v, %v", id, err)
	}
	if _, err := closed.Login(t.Context(), plain); !errors.Is(err, ErrUnknownMechanism) {
		t.Errorf("ANONYMOUS without a user for it: %v", err)
	}
	guest := New(Config{User: users, Mechanisms: all, AnonymousUser: "guest", LoopbackUsers: DefaultLoopbackUsers()})
	if _, err := guest.Login(t.Context(), plain); !errors.Is(err, ErrRefused) {
		t.Errorf("guest from elsewhere, anonymously: %v", err)
	}
	if err := CheckMechanism("RABBIT-CR-DEMO"); err == nil || slices.ContainsFunc(all, func(m string) bool { return CheckMechanism(m) != nil }) {
		t.Error("CheckMechanism has them the wrong way round")
	}
}
