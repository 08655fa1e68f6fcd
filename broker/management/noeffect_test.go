package management

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/spec"
)

// warnings makes a request that must succeed, and returns its Warning headers.
func (w *world) warnings(request string) string {
	w.t.Helper()
	part := strings.SplitN(request, " ", 3)
	got := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(got, httptest.NewRequest(part[0], part[1], strings.NewReader(part[2])))
	if got.Code != http.StatusCreated && got.Code != http.StatusNoContent {
		w.t.Errorf("%s: %d %s", request, got.Code, got.Body)
	}
	return strings.Join(got.Header().Values("Warning"), "\n")
}

func TestSettingsWithoutEffectCauseWarnings(t *testing.T) {
	for request, want := range map[string]string{
		`PUT /api/parameters/federation-upstream/%2F/f {"value":{"uri":"amqp://u:secret@h"}}`:                           "",
		`PUT /api/parameters/federation-upstream-set/%2F/f {"value":[]}`:                                                "",
		`PUT /api/parameters/operator_policy/%2F/p {"value":{"pattern":"","definition":{"ha-mode":"all"}}}`:             "set replicate_transient = true",
		`PUT /api/operator-policies/%2F/p {"pattern":"","definition":{"max-in-memory-length":1}}`:                       spec.OneStorageEngine,
		`PUT /api/policies/%2F/p {"pattern":"","definition":{"federation-upstream-pattern":"a","max-length":1}}`:        "",
		`PUT /api/parameters/federation/%2F/local-nodename {"value":"n"}`:                                               "obsolete",
		`PUT /api/policies/%2F/p {"pattern":"","definition":{"shards-per-node":2}}`:                                     spec.NoSharding,
		`PUT /api/global-parameters/mqtt_default_vhosts {"value":{}}`:                                                   "",
		`POST /api/definitions {"policies":[{"vhost":"/","name":"p","pattern":"","definition":{"shards-per-node":2}}]}`: spec.NoSharding,
		`PUT /api/policies/%2F/p {"pattern":"","definition":{"max-length":1}}`:                                          "",
		`PUT /api/global-parameters/team {"value":{}}`:                                                                  "",

		`PUT /api/parameters/shovel/%2F/s {"value":` + shovelValue(`"dest-queue":"b"`) + `}`:                                                 "",
		`PUT /api/parameters/shovel/%2F/s {"value":` + shovelValue(`"dest-queue":"b "`) + `}`:                                                "starts or ends with a space",
		`POST /api/definitions/%2F {"parameters":[{"component":"shovel","name":"s","value":` + shovelValue(`"src-exchange-key":"k"`) + `}]}`: "src-exchange-key has no effect",
	} {
		w := newWorld(t)
		got, log := w.warnings(request), w.log.String()
		if !strings.Contains(got, want) || !strings.Contains(log, want) || (got == "") != (want == "") || strings.Contains(got+log, "secret") {
			t.Errorf("%s\nwarns %s\nlogs  %s\nwant  %s", request, got, log, want)
		}
	}
}

func TestNoUnsupportedPluginIsListedAsEnabled(t *testing.T) {
	for _, p := range UnsupportedPlugins() {
		if slices.Contains(PluginNames(), p.Name) {
			t.Errorf("%s is listed as enabled", p.Name)
		}
	}
}
