package config

import "testing"

func TestWebAMQPKeysOfTheClusterOperator(t *testing.T) {
	const secure = "web_amqp.tls.port = 15677\nweb_amqp.tls.certfile = /cert\nweb_amqp.tls.keyfile = /key\nweb_amqp.tls.cacertfile = /ca\n"
	for _, c := range []struct {
		conf, listen, tlsListen string
		defaultPort             bool
	}{
		{"", "", "", false},
		{onePod, "", "", true},
		{onePod + secure, "", ":15677", false},
		{onePod + secure + "web_amqp.tcp.port = 15678", ":15678", ":15677", false},
	} {
		s, _, err := host{conf: c.conf}.load(t)
		p := s.Node.Protocols
		if err != nil || p.Invalid != nil || p.WebAMQP.Listen != c.listen || p.WebAMQP.TLSListen != c.tlsListen || p.WebAMQPDefaultPort != c.defaultPort {
			t.Errorf("%q: %+v, default port %v, %v, %v", c.conf, p.WebAMQP, p.WebAMQPDefaultPort, p.Invalid, err)
		}
		if files := p.WebAMQP.TLS; c.tlsListen != "" && files.Cert+files.Key+files.CA != "/cert/key/ca" {
			t.Errorf("%q: %+v", c.conf, files)
		}
	}
}
