package node

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/remote"
)

func TestEachAuthBackendIsCreatedOnce(t *testing.T) {
	a := Auth{
		Backends:    []Step{{Cached, Cached}, {HTTP, Internal}, {HTTP, HTTP}, {}},
		Cache:       Cache{Of: Step{HTTP, Internal}},
		APIBackends: []Step{{HTTP, HTTP}},
		HTTP:        remote.Config{User: "http://a/u", VHost: "http://a/v", Resource: "http://a/r", Topic: "http://a/t"},
	}
	if err := a.Validate(); err != nil {
		t.Fatal(err)
	}
	steps, api, err := a.steps(outgoing{logger: slog.Default()})
	if err != nil {
		t.Fatal(err)
	}
	if len(api) != 1 || api[0].Authenticates != steps[1].Authenticates {
		t.Errorf("for the HTTP API: %+v", api)
	}
	service := steps[1].Authenticates
	if steps[0].Authenticates.(*auth.Cache).Of != service || len(steps[0].Authorizes) != 1 || steps[0].Authorizes[0] != nil { // the internal backend is never cached
		t.Errorf("cached step: %+v", steps[0])
	}
	if len(steps[1].Authorizes) != 1 || steps[1].Authorizes[0] != nil {
		t.Errorf("%+v", steps)
	}
	if steps[2].Authenticates != service || steps[2].Authorizes != nil || steps[3].Authenticates != nil || steps[3].Authorizes != nil {
		t.Errorf("%+v", steps[2:])
	}
}

func TestInvalidAuthBackendsAreRejected(t *testing.T) {
	for what, a := range map[string]Auth{
		"resource server ID":    {Backends: []Step{{Internal, OAuth2}}},
		"is invalid; use a URL": {Backends: []Step{{Cached, Cached}}, Cache: Cache{Of: Step{HTTP, Internal}}},
		"cannot be cache":       {Backends: []Step{{Cached, Cached}}, Cache: Cache{Of: Step{Cached, Cached}}},
	} {
		err := a.Validate()
		if err == nil {
			_, _, err = a.steps(outgoing{logger: slog.Default()})
		}
		if err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%v, want %s", err, what)
		}
	}
}
