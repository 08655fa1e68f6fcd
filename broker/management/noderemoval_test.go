package management

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// retirements knows the nodes n1 and n2, and reports the same progress for both.
type retirements struct {
	Progress  Retirement
	postponed bool
	reported  func() // if set, called before each report
}

func (r *retirements) Retire(context.Context, string, bool) error {
	if r.Progress.Obstacle != nil {
		return fmt.Errorf("%w (%w)", r.Progress.Obstacle, ErrNotRemoved)
	}
	r.Progress.Started = true
	return nil
}

func (r *retirements) CancelRetirement(ctx context.Context, node string) error {
	r.Progress.Started = false
	_, err := r.Retirement(ctx, node)
	return err
}

func (r *retirements) Retirement(_ context.Context, node string) (Retirement, error) {
	if node != "n1" && node != "n2" {
		return Retirement{}, ErrUnknownNode
	}
	if r.reported != nil {
		r.reported()
	}
	p := r.Progress
	p.Node = node
	return p, nil
}

func (r *retirements) PostponeExit(postpone bool) { r.postponed = postpone }

func TestNodeRemovalIsCompleteOnlyWhenReplicasAreUpToDate(t *testing.T) {
	running := []string{"n1"}
	for _, c := range []struct {
		name     string
		progress Retirement
		leads    bool
		want     string
	}{
		{"not started", Retirement{ServerID: "n2@1", Replicas: 1}, true, removalNotStarted},
		{"has a replica", Retirement{ServerID: "n2@1", Started: true, Replicas: 1}, true, removalMoving},
		{"has a vote", Retirement{ServerID: "n2@1", Started: true, Voter: true}, true, removalMoving},
		{"has nothing", Retirement{ServerID: "n2@1", Started: true, Running: running}, true, removalLeaving},
		{"a replica is missing", Retirement{Started: true, Rebuilding: []uint64{1}}, true, removalCatchingUp},
		{"a voter is missing", Retirement{Started: true, Voting: true}, true, removalCatchingUp},
		{"the metadata is stale", Retirement{Started: true, Obstacle: errors.New("no majority")}, true, removalCatchingUp},
		{"no leader yet", Retirement{Started: true, Running: running}, false, removalCatchingUp},
		{"no leader can be elected", Retirement{Started: true}, false, removalDone},
		{"done", Retirement{Started: true, Running: running}, true, removalDone},
	} {
		w := newWorld(t)
		w.groups = []GroupPlan{{ID: 1, Replicas: []string{"n1"}, Target: []string{"n1"}, Size: 1, Preferred: "n1"}}
		w.sight = LocalView{Node: "n1", Sees: running, Groups: []GroupMember{{Group: 1, Leading: c.leads}}}
		w.server.cfg.Retirements.(*retirements).Progress = c.progress
		if _, body := w.do("GET /api/warren/nodes/n2/removal"); !strings.Contains(body, `"state":"`+c.want+`"`) {
			t.Errorf("%s: %s, want the state %s", c.name, body, c.want)
		}
	}
}

func TestNodeRemovalRoutes(t *testing.T) {
	w := newWorld(t)
	r := w.server.cfg.Retirements.(*retirements)
	r.Progress = Retirement{ServerID: "n1@1", Replicas: 2, Obstacle: errors.New("start n2")}
	w.steps([]step{
		{"PUT /api/warren/nodes/n3/removal", 404, objectNotFound},
		{"PUT /api/warren/nodes/n1/removal", 409, `{"error":"conflict","reason":"start n2 (nothing was changed)"}`},
	})
	r.Progress.Obstacle = nil
	w.steps([]step{{"PUT /api/warren/nodes/n1/removal", 200, `{"node":"n1","state":"moving"`}})
	if !r.postponed {
		t.Error("the node may exit before the caller has learned the result")
	}
	r.Progress.Replicas = 0
	w.steps([]step{{"GET /api/warren/nodes/n1/removal", 200, `{"node":"n1","state":"leaving"`}})
	if r.postponed {
		t.Error("the node cannot exit although the caller has learned the result")
	}
	w.steps([]step{
		{"DELETE /api/warren/nodes/n1/removal", 204, ""},
		{"GET /api/warren/nodes/n1/removal", 200, `{"node":"n1","state":"member"`},
	})
	for _, what := range []string{"what=node.remove node=n1", "what=node.remove.cancel node=n1"} {
		if !strings.Contains(w.log.String(), what) {
			t.Errorf("there is no audit line with %q", what)
		}
	}
}
