package rejoin

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/datadir"
)

var discard = slog.New(slog.DiscardHandler)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

type userData struct {
	has  string
	err  error
	late bool // whether data arrives during the stop
}

func (d userData) UserData(context.Context) (string, error) { return d.has, d.err }
func (d userData) EmptyAfterStop() bool                     { return !d.late }

func TestResponseToAClaim(t *testing.T) {
	const serves, rejoins, restarts, refuses = "keeps serving", "rejoins", "restarts with its data", "refuses to start"
	claim := membership.Claim{ClusterID: "old", From: "n5", Addr: "10.0.0.5:7946", Missing: []string{"n1@old", "n2@old", "n3@old"}}
	for name, test := range map[string]struct {
		nodes            string
		data             userData
		reset, recovered bool
		want             string
	}{
		"empty":                          {nodes: "n1@new", want: rejoins},
		"with data":                      {nodes: "n1@new", data: userData{has: "queues"}, want: refuses},
		"data arrives during the stop":   {nodes: "n1@new", data: userData{late: true}, want: restarts},
		"unknown data":                   {nodes: "n1@new", data: userData{err: errors.New("no leader")}, want: serves},
		"reset on purpose":               {nodes: "n1@new", reset: true, want: serves},
		"after a forced recovery":        {nodes: "n1@new", data: userData{has: "queues"}, recovered: true, want: serves},
		"two lost disks":                 {nodes: "n1@new n2@new", want: refuses},
		"two lost disks, one stopped":    {nodes: "n1@new n2@new", data: userData{err: errors.New("no leader")}, want: refuses},
		"three lost disks":               {nodes: "n1@new n2@new n3@new", want: refuses},
		"a rebuilt cluster with data":    {nodes: "n1@new n2@new n3@new", data: userData{has: "queues"}, want: serves},
		"joined a recovered node":        {nodes: "n1@new n2@old", want: serves},
		"the sender was itself replaced": {nodes: "n1@new n5@new", want: serves},
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			dir, err := datadir.Open(path, "n1")
			must(t, err)
			must(t, dir.MarkClaimable())
			if test.reset {
				must(t, dir.MarkForReset(datadir.Plan{Alone: true}), dir.Close())
				dir, err = datadir.Open(path, "n1")
				must(t, err)
			}
			messages := filepath.Join(path, "log", "1.seg")
			must(t, os.MkdirAll(filepath.Dir(messages), 0o750), os.WriteFile(messages, nil, 0o600))
			halted := false
			r := New(Config{
				Dir: dir, ClusterID: func() string { return "new" }, Nodes: func() []string { return strings.Fields(test.nodes) },
				Data: test.data, Halt: func() { halted = true }, Logger: discard,
			}, nil)
			if test.recovered {
				r.Recovered()
			}
			r.respond(t.Context(), claim)
			if by := r.ClaimedBy(); (by == "n5 (10.0.0.5:7946)") != (test.want == serves) {
				t.Errorf("a node that %s reports a claim by %q", test.want, by)
			}
			restart, stopErr := r.Finish()
			must(t, dir.Close())
			if halted != (test.want != serves) || restart != (test.want == rejoins || test.want == restarts) || (stopErr != nil) != (test.want == refuses) {
				t.Fatalf("halted: %v, restart: %v, error: %v; want a node that %s", halted, restart, stopErr, test.want)
			}
			if test.want == refuses {
				if _, err := datadir.Open(path, "n1"); err == nil || err.Error() != stopErr.Error() {
					t.Fatalf("the next start returned %v, want %v", err, stopErr)
				}
				must(t, os.Remove(filepath.Join(path, "claimed")))
			}
			dir, err = datadir.Open(path, "n1")
			must(t, err)
			defer dir.Close()
			claimable, err := dir.Claimable()
			must(t, err)
			if claimable && (test.want == refuses || test.want == rejoins) {
				t.Error("the node can be claimed again")
			}
			if _, err := os.Stat(messages); (err != nil) != (test.want == rejoins) || (dir.Plan().Through.Address == claim.Addr) != (test.want == rejoins) {
				t.Errorf("messages: %v, plan: %+v; want a node that %s", err, dir.Plan(), test.want)
			}
		})
	}
}

func TestDeclinedClaimExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Logger: discard}, nil)
		for range 2 { // the second claim is not logged, but still counts
			r.decline(membership.Claim{From: "n5"}, "has data")
			time.Sleep(claimLifetime - time.Second)
			if r.ClaimedBy() == "" {
				t.Error("the claim has expired early")
			}
		}
		time.Sleep(time.Second)
		if by := r.ClaimedBy(); by != "" {
			t.Errorf("still claimed by %s", by)
		}
	})
}

func TestMissingMembersAreRememberedUntilTheyAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, err := datadir.Open(t.TempDir(), "n3")
		must(t, err)
		defer dir.Close()
		registered, current, leader := []string{"n1@a", "n2@a", "n3@a"}, true, true
		gossip, connected := map[string]string{"n1@a": "10.0.0.1:7946", "n2@a": "10.0.0.2:7946"}, []string{"n1@a", "n2@a"}
		cfg := MembersConfig{
			Self: "n3@a", Store: dir, Logger: discard,
			Registered: func() ([]string, bool) { return registered, current },
			HasLeader:  func() bool { return leader },
			Address:    func(id string) string { return gossip[id] },
			Connected:  func(id string) bool { return slices.Contains(connected, id) },
		}
		m := NewMembers(cfg)
		expect := func(when string, want ...membership.Missing) {
			t.Helper()
			if got := m.Missing(); !slices.Equal(got, want) {
				t.Errorf("%s: missing %v, want %v", when, got, want)
			}
		}
		n1, n2 := membership.Missing{ID: "n1@a", Addr: "10.0.0.1:7946"}, membership.Missing{ID: "n2@a", Addr: "10.0.0.2:7946"}
		expect("all connected")

		m, current, leader, gossip, connected = NewMembers(cfg), false, false, nil, nil
		expect("just restarted")
		time.Sleep(savedGrace)
		expect("without a majority", n1, n2)
		leader = true
		expect("catching up")
		current = true
		expect("caught up", n1, n2)
		registered, connected = append(registered, "n2@b"), []string{"n2@b"}
		expect("n2 replaced", n1)
		registered = registered[1:]
		expect("n1 removed")
	})
}
