package management

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
)

// After a process pause or a partition, a node may not know yet that a user has lost the administrator tag.
func TestChangesAreAuthorizedAfterTheReadBarrier(t *testing.T) {
	const makeAnother = `PUT /api/users/back {"password":"x","tags":"administrator"}`
	for _, c := range []struct {
		request        string
		deleted, alone int
	}{
		{makeAnother, 401, 503},
		{`POST /api/definitions {"users":[{"name":"back","password":"x","tags":["administrator"]}]}`, 401, 503},
		{`PUT /api/permissions/%2F/a {"configure":".*","write":".*","read":".*"}`, 401, 503},
		{"DELETE /api/queues/%2F/q", 401, 503},
		{"DELETE /api/warren/nodes/n2?force=true", 401, 503},
		{"POST /api/warren/recovery/1", 401, 503},
		{"GET /api/definitions", 401, 200}, // without a majority, the export still succeeds, because a stale one is better than none
		{"GET /api/users", 200, 200},
		{"DELETE /api/reset", 204, 204},
		{"DELETE /api/queues/%2F/q/contents", 204, 204},
		{"PUT /api/warren/nodes/n1/suspension", 204, 204},
	} {
		for _, alone := range []bool{false, true} {
			w := newWorld(t)
			w.health.MetadataReady = true
			w.addUser("a", "administrator")
			w.do(`PUT /api/permissions/%2F/a {"configure":".*","write":".*","read":".*"}`)
			declare(t, w, "q")
			want := c.deleted
			w.elsewhere = func() error { return w.DeleteUser(t.Context(), "a") }
			if alone {
				want, w.elsewhere = c.alone, func() error { return leader.ErrUnavailable }
			}
			if got := w.as("a", c.request); got.Code != want {
				t.Errorf("%s, cut off %v: %d %.100s, want %d", c.request, alone, got.Code, got.Body, want)
			}
			if _, made := w.User("back"); made {
				t.Errorf("%s, cut off %v: there is another administrator", c.request, alone)
			}
		}
	}
}

func TestExportIncludesChangesFromOtherNodes(t *testing.T) {
	w := newWorld(t)
	w.elsewhere = func() error { declare(t, w, "new"); return nil }
	w.steps([]step{{"GET /api/definitions", 200, `"name":"new"`}})
}

func TestTagRevokedOnAnotherNodeIsNotHonored(t *testing.T) {
	w := newWorld(t)
	w.addUser("a", "administrator")
	w.elsewhere = func() error { w.addUser("a", "monitoring"); return nil }
	if got := w.as("a", "PUT /api/vhosts/v"); got.Code != 401 {
		t.Errorf("%d %s", got.Code, got.Body)
	}
}

// An unauthenticated client cannot trigger a read barrier, and the barrier has a time limit.
func TestReadBarrierRunsOnlyForAuthorizedUsersAndHasATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.health.MetadataReady = true
		w.addUser("a", "administrator")
		w.addUser("m", "monitoring")
		w.server.cfg.Definitions = cutOff{w}
		w.rewire()
		for user, want := range map[string]time.Duration{"": 0, "nobody": 0, "m": 0, "a": api.CatchUpTime} {
			began := time.Now()
			if got := w.as(user, "PUT /api/vhosts/v"); time.Since(began) != want || got.Code == 503 != (user == "a") {
				t.Errorf("%q: %d after %v, want %v", user, got.Code, time.Since(began), want)
			}
		}
	})
}

// cutOff simulates a partitioned node, whose read barrier never succeeds.
type cutOff struct{ *world }

func (cutOff) Current(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}
