package tlsfiles_test

import (
	"crypto/tls"
	"crypto/x509"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

func TestChainFromTheSystemStoreMustEndAtARootCA(t *testing.T) {
	root := tlstest.NewCA(t)
	sub := root.Sub(t, "intermediate")
	leaf := sub.Sign(t, "server").Leaf
	for name, c := range map[string]struct {
		chains   [][]*x509.Certificate
		accepted bool
	}{
		"root":                  {[][]*x509.Certificate{{leaf, sub.Cert, root.Cert}}, true},
		"intermediate and root": {[][]*x509.Certificate{{leaf, sub.Cert}, {leaf, sub.Cert, root.Cert}}, true},
		"only an intermediate":  {[][]*x509.Certificate{{leaf, sub.Cert}}, false},
		"self-signed peer":      {[][]*x509.Certificate{{root.Cert}}, false},
	} {
		state := tls.ConnectionState{PeerCertificates: c.chains[0][:1], VerifiedChains: c.chains}
		if err := (tlsfiles.PeerCheck{}).Verify(state); (err == nil) != c.accepted {
			t.Errorf("%s: want accepted = %t, got the error %v", name, c.accepted, err)
		}
		if err := (tlsfiles.PeerCheck{PartialChain: true}).Verify(state); err != nil {
			t.Errorf("%s with allow_partial_chain: %v", name, err)
		}
	}
}
