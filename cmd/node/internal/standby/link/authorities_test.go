package link

import (
	"encoding/pem"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

func TestAuthoritiesFollowThePair(t *testing.T) {
	ca := tlstest.NewCA(t).Cert
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw}))
	holder := NewCaller(Config{}).Authorities(func() string { return text })
	if s := holder.Status(); len(s) != 1 || s[0].Items[0].Idle || !s[0].Items[0].NotAfter.Equal(ca.NotAfter) {
		t.Errorf("got %+v, want the CA", s)
	}
	if text = ""; holder.Status() != nil {
		t.Error("the CA of a forgotten cluster is reported")
	}
}
