package management

import (
	"strings"
	"testing"
)

func TestProbableMistakesInArgumentsCauseWarnings(t *testing.T) {
	for request, want := range map[string]string{
		`PUT /api/queues/%2F/new {"durable":"True","arguments":{"x-max-lenght":1}}`:         `did you mean \"x-max-length\"?`,
		`PUT /api/queues/%2F/new {"durable":true,"arguments":{"x-expires":"1e6","x-a":1}}`:  "",
		`PUT /api/exchanges/%2F/new {"arguments":{"x-alternate-exchange":"a"}}`:             `did you mean \"alternate-exchange\"?`,
		`POST /api/bindings/%2F/e/amq.headers/q/q1 {"arguments":{"x_match":"any"}}`:         `did you mean \"x-match\"?`,
		`PUT /api/policies/%2F/p {"pattern":"","definition":{"dead-letter-exchange":"a "}}`: "ends with a space",
		`PUT /api/users/new {"tags":["management,monitoring"]}`:                             "is one tag",
		`PUT /api/users/new {"tags":"management,monitoring,billing"}`:                       "",
		`PUT /api/users/new {"tags":"Administrator"}`:                                       `did you mean \"administrator\"?`,
		`PUT /api/users/new {"tags":"admin"}`:                                               `did you mean \"administrator\"?`,
		`PUT /api/users/new {"tags":"billing,Monitor"}`:                                     `did you mean \"monitoring\"?`,
		`POST /api/definitions {"users":[{"name":"new","tags":"adminstrator"}]}`:            `did you mean \"administrator\"?`,
		`PUT /api/vhost-limits/%2F/max-queues {"value":1e3}`:                                "",
	} {
		if got := populatedWorld(t).warnings(request); !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("%s: warnings %q, want %q", request, got, want)
		}
	}
}
