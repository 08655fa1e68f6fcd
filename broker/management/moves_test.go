package management

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/moveplan"
)

// fakeMoves is the backend of the routes that move a queue.
type fakeMoves struct{ requests []moveplan.Request }

func (f *fakeMoves) Move(_ context.Context, _, _ string, r moveplan.Request) (moveplan.Plan, error) {
	f.requests = append(f.requests, r)
	return moveplan.Plan{Number: 1, From: 1, To: 2, Node: r.Node, Members: []string{r.Node}, Warnings: []string{}}, nil
}

func (*fakeMoves) Cancel(context.Context, string, string) error { return nil }

func TestMoveRequestsAreValidatedAndOnlyRealOnesAreAudited(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q")
	const put = "PUT /api/warren/queues/%2F/q/move "
	w.steps([]step{
		{put + `{"node":"n2","replicas":0}`, 400, "replicas must be a positive integer"},
		{put + `{"node":"n2","replica":1}`, 400, "replica"},
		{put + `{"node":"n2","group":2,"separate":true}`, 400, "either group or separate"},
		{put + `{"node":"n2","replicas":1,"dry_run":true}`, 200, `"to_group":2`},
		{put + `{"node":"n2","group":2}`, 200, `"to_group":2`},
	})
	want := []moveplan.Request{{Node: "n2", Replicas: 1, DryRun: true}, {Node: "n2", Group: 2}}
	if got := w.server.cfg.Moves.(*fakeMoves).requests; !slices.Equal(got, want) {
		t.Errorf("requests %+v, want %+v", got, want)
	}
	if audited := strings.Count(w.log.String(), "what=queue.move "); audited != 1 {
		t.Errorf("%d requests were audited, want 1", audited)
	}
}

func TestMovesAreShownOnlyToUsersOfTheirVHost(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q")
	w.addUser("outsider", "management")
	w.top.SetLevel(level.Sixth)
	q := w.top.Queue("/", "q")
	apply := func(c topology.Command) {
		if _, err := w.top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	apply(topology.BeginMove{ID: q.ID, From: q.Group, To: 7, Pinned: true, Reason: "busy"})
	apply(topology.ReportMove{ID: q.ID, Number: 1, Copied: 25, Total: 100})
	w.steps([]step{
		{"GET /api/warren/moves", 200, `"queue":"q","number":1,"state":"active"`},
		{"GET /api/queues/%2F/q", 200, `"copied_bytes":25`},
		{"GET /api/warren/stuck", 200, `to 7, 25% copied: busy`},
	})
	for _, request := range []string{"GET /api/warren/moves", "GET /api/warren/stuck"} {
		if r := w.as("outsider", request); r.Code != 200 || strings.Contains(r.Body.String(), "busy") {
			t.Errorf("%s: %d %s", request, r.Code, r.Body)
		}
	}
	apply(topology.EndMove{ID: q.ID, Number: 1, Group: q.Group, Failure: "no progress"})
	w.steps([]step{{"GET /api/warren/moves", 200, `[]`}, {"GET /api/queues", 200, `"failure":"no progress"`}})
}
