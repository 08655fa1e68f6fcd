package management

import (
	"net/http/httptest"
	"testing"
)

func TestStatisticsOfANodeAreReset(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"DELETE /api/reset/n2", 204, ""}, // n2 is down
		{"DELETE /api/reset/n3", 404, objectNotFound},
	})
	if w.forgot != 0 {
		t.Error("the statistics of another node were reset")
	}
	w.steps([]step{{"DELETE /api/reset/n1", 204, ""}, {"DELETE /api/reset", 204, ""}})
	if w.forgot != 2 {
		t.Errorf("statistics were reset %d times, want 2", w.forgot)
	}
}

func TestListQueuesDeclaredByAUser(t *testing.T) {
	w := newWorld(t)
	w.addUser("u", "administrator", "/")
	r := httptest.NewRequest("PUT", "/api/queues/%2F/mine", nil)
	r.SetBasicAuth("u", "u")
	w.server.ServeHTTP(httptest.NewRecorder(), r)
	w.clients = []Connection{{Name: "c1", VHost: "/"}}
	w.steps([]step{
		{"PUT /api/queues/%2F/another", 201, ""},
		{"GET /api/users/u/queues?columns=name", 200, `[{"name":"mine"}]`},
		{"GET /api/users/nobody/queues", 200, `[]`},
		{"GET /api/connections/c1/sessions", 400, `{"error":"bad_request","reason":"connection does not use AMQP 1.0"}`},
		{"GET /api/connections/c2/sessions", 404, objectNotFound},
		{`POST /api/queues/%2F/mine/actions {"action":"sync"}`, 400, `{"error":"bad_request","reason":["unknown","sync"]}`},
		{`POST /api/queues/%2F/none/actions {"action":"sync"}`, 404, objectNotFound},
	})
}
