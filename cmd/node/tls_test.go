package node

import (
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/certs"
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

func TestManagementTLSInheritsOnlyAnExplicitCertificateRequirement(t *testing.T) {
	for implied, want := range map[bool]tlsfiles.ClientCerts{true: tlsfiles.VerifyClientCerts, false: tlsfiles.RequireClientCerts} {
		cfg := Config{TLS: tlsfiles.Files{ClientCerts: tlsfiles.RequireClientCerts}, ClientCertsImplied: implied}
		if got := cfg.managementTLS().ClientCerts; got != want {
			t.Errorf("implied = %t: got %v, want %v", implied, got, want)
		}
	}
}

func TestManagementWebSocketsDoNotBypassClientCertificates(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Config)
		want   bool
	}{
		{"mutual TLS only", func(*Config) {}, true},
		{"explicitly served", func(c *Config) { c.Origins = nil }, false},
		{"optional certificates", func(c *Config) { c.TLS.ClientCerts = tlsfiles.VerifyClientCerts }, false},
		{"plain port", func(c *Config) { c.Protocols.MQTT.Listen = ":1883" }, false},
		{"plain WebSocket port", func(c *Config) { c.Protocols.Plugins = []string{plugins.WebMQTT} }, false},
		{"no port", func(c *Config) { c.Protocols.MQTT.TLSListen = "" }, false},
		{"management port requires certificates", func(c *Config) { c.Management = Management{TLSListen: ":15671"} }, false},
	} {
		cfg := Config{
			TLS: tlsfiles.Files{ClientCerts: tlsfiles.RequireClientCerts}, Management: Management{Listen: ":15672"},
			Protocols: Protocols{MQTT: Listeners{Listen: Nowhere, TLSListen: ":8883"}},
			Origins:   map[string]Origin{"websocket-on-management-port": {Default: true}},
		}
		c.change(&cfg)
		if got := cfg.bypassesClientCerts(plugins.MQTT); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestManagementPortDoesNotBypassRevocationLists(t *testing.T) {
	c := Config{Origins: map[string]Origin{"websocket-on-management-port": {Default: true}}}
	c.TLS = tlsfiles.Files{ClientCerts: tlsfiles.RequireClientCerts, Revocation: certs.Revocation{Check: certs.CheckPeer, Dirs: "crl"}}
	c.Protocols.MQTT.Listen, c.Protocols.MQTT.TLSListen = Nowhere, ":8883"
	for ownCert, want := range map[string]bool{"": false, "own.pem": true} { // a listener with its own certificate inherits no lists
		c.Management.TLS = tlsfiles.Files{Cert: ownCert, ClientCerts: tlsfiles.RequireClientCerts}
		if got := c.bypassesClientCerts(plugins.MQTT); got != want {
			t.Errorf("with the certificate %q: got %t, want %t", ownCert, got, want)
		}
	}
}
