package management

import (
	"strings"
	"testing"
)

func TestAnUpstreamNeedsItsSettersAccessToLocalVHosts(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{"PUT /api/vhosts/own {}", 201, ""}})
	w.addUser("p", "policymaker", "own")
	for uri, want := range map[string]string{
		`"amqp://"`: "", `"amqp://h/%2F"`: "",
		`["amqp://h","amqp:///%2F"]`: `user \"p\" may not connect to vhost \"/\"`,
		`"amqp://guest@/none"`:       `may not connect to vhost \"none\"`,
	} {
		got := w.as("p", `PUT /api/parameters/federation-upstream/own/u {"value":{"uri":`+uri+"}}")
		if (got.Code == 400) != (want != "") || got.Code > 400 || !strings.Contains(got.Body.String(), want) {
			t.Errorf("%s: %d %s, want %s", uri, got.Code, got.Body, want)
		}
	}
}
