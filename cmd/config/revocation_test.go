package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/certs"
)

func TestEveryTLSPrefixHasRevocationLists(t *testing.T) {
	const keys = "@crl_check = peer\n@crl_sources.1 = dir\n@crl_sources.1.path = /a, b\n@crl_sources.x = dir\n@crl_sources.x.path = /c"
	for _, prefix := range append(slices.Collect(maps.Keys(New().peerVerification())), "auth_oauth2.https.", tokenProviders+"idp.https.") {
		s, err := with(strings.ReplaceAll(keys, "@", prefix)).load()
		if err != nil {
			t.Fatal(err)
		}
		if got := s.peerVerification()[prefix].Revocation; got != (certs.Revocation{Check: certs.CheckPeer, Dirs: "/a, b\n/c"}) {
			t.Errorf("%s: got %+v", prefix, got)
		}
	}
}

func TestUnusableRevocationSettingsAreReported(t *testing.T) {
	const source = "@crl_sources.1 = dir\n@crl_sources.1.path = /no/such/directory\n"
	for text, want := range map[string]string{
		"@crl_check = best_effort":       "crl_check has no effect without revocation lists",
		"@crl_check = peer":              "error: /etc/rabbitmq/rabbitmq.conf:1: amqp_client.ssl_options.crl_check has no revocation lists",
		"@crl_check = maybe":             "use one of: false, true, peer, best_effort",
		source + "@crl_sources.2 = http": "crl_sources.2 = http is not supported",
		"@crl_sources.1 = dir":           "crl_sources.1.path to a directory",
		"@crl_sources.1.path = /a":       "set crl_sources.1 to dir",
		source + "@crl_check = true":     "/no/such/directory: no such file",
		source:                           "has no effect without",
	} {
		s, err := with(strings.ReplaceAll(text, "@", "amqp_client.ssl_options.")).load("--name", "n")
		if err == nil {
			err = s.Check()
		}
		got := fmt.Sprint("error: ", err)
		if err == nil {
			got = fmt.Sprint(s.Warnings)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
