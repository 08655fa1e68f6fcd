package config

import (
	"slices"
	"strings"
	"testing"
)

var xmppLines = []string{"xmpp.server = localhost:5347", "xmpp.domain = AMQP.example.org", "xmpp.user = xmpp", "xmpp.allow_senders.1 = a@example.org", "xmpp.allow_senders.2 = *@example.net"}

func TestXMPPSettings(t *testing.T) {
	if s, err := (machine{}).load(); err != nil || s.Node.XMPP.Server != "" {
		t.Fatalf("the gateway is on by default, or: %v", err)
	}
	m := with(xmppLines...)
	m.files["/secret"] = "the-component-secret\n"
	s, err := m.load("--xmpp-secret-file", "/secret")
	if err != nil {
		t.Fatal(err)
	}
	x := s.Node.XMPP
	if x.Secret != "the-component-secret" || x.Domain != "amqp.example.org" || !slices.Equal(x.Senders, []string{"a@example.org", "*@example.net"}) || len(x.Commanders) > 0 || len(s.Warnings) > 0 {
		t.Errorf("%+v, warnings %q", x, s.Warnings)
	}
	var shown strings.Builder
	if err := s.Show(&shown); err != nil || strings.Contains(shown.String(), x.Secret) {
		t.Errorf("the secret is shown, or: %v", err)
	}
	if s, err = m.load("--xmpp-server", "xmpp.example.org:5347"); err != nil || !strings.Contains(strings.Join(s.Warnings, ""), "INSECURE: xmpp.server") {
		t.Errorf("warnings %q, %v", s.Warnings, err)
	}
}

func TestConfigCheckRejectsInvalidXMPPSettings(t *testing.T) {
	for flags, want := range map[string]string{
		"--xmpp-secret=":                          "also needs xmpp.secret",
		"--xmpp-user=":                            "also needs xmpp.user",
		"--xmpp-server=localhost":                 "use host:port",
		"--xmpp-domain=a@b":                       "is not a domain",
		"--xmpp-allow-senders=":                   "would refuse everyone",
		"--xmpp-allow-commands=example.org":       "use user@domain",
		"--xmpp-max-stanza-size=100":              "out of range",
		"--xmpp-ca=ca.pem":                        "TLS is off",
		"--xmpp-tls=true --xmpp-ca=/no/such/file": "cannot set up TLS",
	} {
		s, err := with(xmppLines...).load(strings.Fields("--xmpp-secret=s " + flags)...)
		if err == nil {
			err = s.Check()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flags, err, want)
		}
	}
}
