package management

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/nodequery"
)

// Maintain treats n2 as down.
func (w *world) Maintain(_ context.Context, node string, drained bool) error {
	if node != "n1" {
		return errors.New("node n2 does not run")
	}
	w.maintained = append(w.maintained, fmt.Sprint(node, drained))
	return nil
}

// ForgetNode treats n1 as running and n2 as still needed.
func (w *world) ForgetNode(_ context.Context, node string, force bool) error {
	switch {
	case node == "n1":
		return ErrNodeRunning
	case !force:
		return ErrNeeded
	}
	w.maintained = append(w.maintained, node+" forgotten")
	return nil
}

// forgetReplaced gives n2 an earlier data directory, which is needed.
func (w *world) forgetReplaced(_ context.Context, node string, force bool) (int, error) {
	switch {
	case node != "n2":
		return 0, nil
	case !force:
		return 0, ErrNeeded
	}
	return 1, nil
}

func TestForgetReplacedRoute(t *testing.T) {
	newWorld(t).steps([]step{
		{"DELETE /api/warren/nodes/n1/replaced?force=true", 200, `{"directories":0}`},
		{"DELETE /api/warren/nodes/n2/replaced", 412, `{"error":"precondition_failed","reason":"an earlier data directory of node n2`},
		{"DELETE /api/warren/nodes/n2/replaced?force=true", 200, `{"directories":1}`},
		{"DELETE /api/warren/nodes/n3/replaced", 404, objectNotFound},
	})
}

func TestForgetNodeRoute(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"DELETE /api/warren/nodes/n1", 409, `{"error":"conflict","reason":"stop it first"}`},
		{"DELETE /api/warren/nodes/n2", 412, `{"error":"precondition_failed","reason":"restart it`},
		{"DELETE /api/warren/nodes/n2?force=true", 204, ""},
		{"DELETE /api/warren/nodes/n3", 404, objectNotFound},
	})
	if want := []string{"n2 forgotten"}; !slices.Equal(w.maintained, want) {
		t.Errorf("%q, want %q", w.maintained, want)
	}
	if !strings.Contains(w.log.String(), "what=node.forget node=n2 force=true") {
		t.Error("there is no audit line")
	}
}

func (w local) Status() any { return map[string]any{"name": "n1", "known": 1} }

func (w local) Obey(o AdminCommand, value string) error {
	if value == "loud" {
		return errors.New("\"loud\" is not a level")
	}
	w.obeyed = append(w.obeyed, string(o)+" "+value)
	return nil
}

func TestAdminCommandRoutes(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`PUT /api/warren/nodes/n1/log/level {"value":"debug"}`, 204, ""},
		{`PUT /api/warren/nodes/n1/log/level {"value":"loud"}`, 400, `{"error":"bad_request","reason":"\"loud\" is not a level"}`},
		{`PUT /api/warren/nodes/n1/log/level {"value":7}`, 400, "value must be a string, not 7"},
		{`PUT /api/warren/nodes/n1/limits/disk {}`, 400, "key_missing,value"},
		{"PUT /api/warren/nodes/n1/suspension", 204, ""},
		{"DELETE /api/warren/nodes/n1/suspension", 204, ""},
		{"PUT /api/warren/nodes/n2/suspension", 503, "node n2 is not responding"},
		{"PUT /api/warren/nodes/n3/suspension", 404, objectNotFound},
		{`PUT /api/users/u {"password":"p","tags":""}`, 201, ""},
		{`POST /api/warren/authenticate {"username":"u","password":"p"}`, 204, ""},
		{`POST /api/warren/authenticate {"username":"u","password":"x"}`, 403, `{"error":"forbidden"`},
	})
	if want := []string{"log.level debug", "listeners.suspend ", "listeners.resume "}; !slices.Equal(w.obeyed, want) {
		t.Errorf("%q, want %q", w.obeyed, want)
	}
	for _, line := range []string{"what=log.level node=n1 value=debug", "what=listeners.suspend node=n1\n"} {
		if !strings.Contains(w.log.String(), line) {
			t.Errorf("no audit line with %s", line)
		}
	}
	// Send the command as another node would.
	if answers := nodequery.Collect[adminCommandResult](t.Context(), w.server.nodeAPI.peers, nodequery.Request{Kind: nodequery.AdminCommand, Name: "n1", Command: string(RotateLog)}); len(answers) != 1 || answers[0].Refusal != "" {
		t.Errorf("%+v", answers)
	}
}

func TestMessageSizes(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{"GET /api/warren/message-sizes", 200, `[{"at_most":100,"messages":3,"percent":75},{"at_most":1000,"messages":1,"percent":25},{"at_most":10000,"messages":0,"percent":0},`}})
}

func TestMaintenance(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"PUT /api/warren/nodes/n1/maintenance", 204, ""},
		{"DELETE /api/warren/nodes/n1/maintenance", 204, ""},
		{"PUT /api/warren/nodes/n2/maintenance", 503, `{"error":"service_unavailable","reason":"node n2 does not run"}`},
		{"PUT /api/warren/nodes/n3/maintenance", 404, objectNotFound},
	})
	if want := []string{"n1true", "n1false"}; !slices.Equal(w.maintained, want) {
		t.Errorf("maintained %q, want %q", w.maintained, want)
	}
	for _, line := range []string{"what=node.drain node=n1", "what=node.revive node=n1", "what=node.drain node=n2"} {
		if !strings.Contains(w.log.String(), line) {
			t.Errorf("no audit line with %s", line)
		}
	}
}

func TestNodeLogRoute(t *testing.T) {
	newWorld(t).steps([]step{
		{"GET /api/warren/nodes/n1/log", 200, `{"lines":["50 lines after 0"],"next":12}`},
		{"GET /api/warren/nodes/n1/log?lines=3&after=7", 200, `{"lines":["3 lines after 7"],"next":12}`},
		{"GET /api/warren/nodes/n1/log?lines=many", 400, "lines must be a whole number"},
		{"GET /api/warren/nodes/n3/log", 404, objectNotFound},
	})
}
