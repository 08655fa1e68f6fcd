package management

import (
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
)

func TestEveryRouteRefusesNamesThatAreNotUTF8(t *testing.T) {
	w := newWorld(t)
	variable := regexp.MustCompile(`\{\w+\}`)
	for _, r := range w.server.gate.Endpoints() {
		if r.Tag == api.Standby { // refuses the control socket
			continue
		}
		valid := func(pattern string) string {
			return variable.ReplaceAllString(strings.Replace(pattern, "{vhost}", "%2F", 1), "x")
		}
		paths := []string{valid(r.Pattern) + "?name=%FF", valid(r.Pattern) + "?%C3=1"}
		for _, name := range variable.FindAllString(r.Pattern, -1) {
			paths = append(paths, valid(strings.Replace(r.Pattern, name, "a%FF", 1)), valid(strings.Replace(r.Pattern, name, "%ED%A0%80", 1)))
		}
		for _, path := range paths {
			if code, body := w.do(r.Method + " " + path + " {}"); code != 400 || !strings.Contains(body, "UTF-8") {
				t.Errorf("%s %s: %d %.80s", r.Method, path, code, body)
			}
		}
	}
}

func TestBodiesMustBeUTF8(t *testing.T) {
	newWorld(t).steps([]step{
		{"PUT /api/vhosts/v {\"description\":\"\xff\"}", 400, "byte 0xFF is not valid UTF-8"},
		{`PUT /api/vhosts/v {"description":"\ud800"}`, 400, "unpaired surrogate"},
		{`PUT /api/vhosts/v {"description":"\ud800\u0041"}`, 400, "unpaired surrogate"},
		{`PUT /api/vhosts/v {"description":"\udc00\ud800"}`, 400, "unpaired surrogate"},
		{`PUT /api/vhosts/v {"description":"\ud8`, 400, "not_json"},
		{`PUT /api/vhosts/v {"description":"\ud83d\ude00 \\ud800 \ufffd"}`, 201, ""},
		{"POST /api/definitions {\"vhosts\":[{\"name\":\"a\xff\"}]}", 400, "UTF-8"},
		{`POST /api/definitions {"vhosts":[{"name":"a\udfff"}]}`, 400, "surrogate"},
		{"GET /api/vhosts/a%EF%BF%BD", 404, objectNotFound},
	})
}

// Version 0.1.0 stored names that are not valid UTF-8. Listings show the invalid bytes as U+FFFD.
func TestStoredNamesThatAreNotUTF8CanBeDeleted(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "a\xff", "a\xfe", "b\xff", "b\uFFFD")
	for _, c := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: "v\xff"}},
		topology.DeclareExchange{Exchange: topology.Exchange{VHost: "v\xff", Name: "x\xff", Type: "direct"}},
		topology.SetParameter{Parameter: topology.Parameter{Name: "g\xff", Value: "1"}},
	} {
		if _, err := w.top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	w.steps([]step{
		{"GET /api/queues/%2F/a%FF?columns=name", 200, `"name"`},
		{"PUT /api/queues/v%FF/new", 400, "UTF-8"},
		{"DELETE /api/queues/%2F/a%EF%BF%BD", 400, "a%FE, a%FF"},
		{"DELETE /api/queues/%2F/a%FE", 204, ""},
		{"DELETE /api/queues/%2F/a%FE", 400, "UTF-8"},
		{"DELETE /api/queues/%2F/a%EF%BF%BD", 204, ""},
		{"DELETE /api/queues/%2F/b%EF%BF%BD", 204, ""}, // a name that really contains U+FFFD takes precedence
		{"DELETE /api/queues/%2F/b%FF", 204, ""},
		{"DELETE /api/exchanges/v%EF%BF%BD/x%FF", 204, ""},
		{"DELETE /api/global-parameters/g%EF%BF%BD", 204, ""},
		{"DELETE /api/vhosts/v%FF", 204, ""},
	})
}

func TestNonUTF8NamesAreNotRevealedWithoutVHostAccess(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "a\xff", "a\xfe")
	w.addUser("u", "management")
	r, answer := httptest.NewRequest("GET", "/api/queues/%2F/a%EF%BF%BD", nil), httptest.NewRecorder()
	r.SetBasicAuth("u", "u")
	w.server.ServeHTTP(answer, r)
	if answer.Code != 401 {
		t.Errorf("%d %s", answer.Code, answer.Body)
	}
}

func TestNamesWithDotsOrSlashesResolveToTheRightQueue(t *testing.T) {
	w := newWorld(t)
	declare(t, w, ".", "..", "contents", "é", "é/contents")
	w.steps([]step{
		{"DELETE /api/queues/%2F/./contents", 204, ""},
		{"DELETE /api/queues/%2F/%2E%2E/contents", 204, ""},
		{"DELETE /api/queues/%2F/..", 204, ""},
		{"DELETE /api/queues/%2F/%2E", 204, ""},
		{"DELETE /api/queues/%2F/é%2Fcontents", 204, ""}, // the path mixes an unescaped é with an escaped slash
		{"GET /api/queues?columns=name", 200, `[{"name":"contents"},{"name":"é"}]`},
	})
}
