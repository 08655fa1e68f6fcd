package node

import (
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

func TestManagementTLSInheritsAMQPCertificateButHasOwnClientAuth(t *testing.T) {
	none := 0
	amqp := tlsfiles.Files{Cert: "c", Key: "k", Password: "p", CA: "a"}
	for _, c := range []struct {
		name      string
		own, want tlsfiles.Files
	}{
		{"no settings", tlsfiles.Files{}, amqp},
		{"clients need certificates", tlsfiles.Files{ClientCerts: tlsfiles.RequireClientCerts, Depth: &none},
			tlsfiles.Files{Cert: "c", Key: "k", Password: "p", CA: "a", ClientCerts: tlsfiles.RequireClientCerts, Depth: &none}},
		{"own certificate authority", tlsfiles.Files{ClientCerts: tlsfiles.VerifyClientCerts, CA: "b"},
			tlsfiles.Files{Cert: "c", Key: "k", Password: "p", CA: "b", ClientCerts: tlsfiles.VerifyClientCerts}},
		{"own certificate", tlsfiles.Files{Cert: "d", Key: "e"}, tlsfiles.Files{Cert: "d", Key: "e"}},
	} {
		cfg := Config{TLS: amqp, Management: Management{TLS: c.own}}
		if got := cfg.managementTLS(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}
