package management

import (
	"testing"

	"github.com/warrenmq/warren/broker/leader"
)

// A node that was frozen or cut off may not have heard yet that an administrator is none any more.
func TestChangesAreJudgedByCurrentRights(t *testing.T) {
	const makeAnother = `PUT /api/users/back {"password":"x","tags":"administrator"}`
	for _, c := range []struct {
		request         string
		deleted, cutOff int
	}{
		{makeAnother, 401, 503},
		{`POST /api/definitions {"users":[{"name":"back","password":"x","tags":["administrator"]}]}`, 401, 503},
		{`PUT /api/permissions/%2F/a {"configure":".*","write":".*","read":".*"}`, 401, 503},
		{"DELETE /api/queues/%2F/q", 401, 503},
		{"GET /api/definitions", 401, 200}, // what a node has is better than nothing
		{"GET /api/users", 200, 200},
		{"DELETE /api/reset", 204, 204},
		{"DELETE /api/queues/%2F/q/contents", 204, 204},
		{"PUT /api/warren/nodes/n1/suspension", 204, 204},
	} {
		for _, cutOff := range []bool{false, true} {
			w := newWorld(t)
			w.health.MetadataReady = true
			w.addUser("a", "administrator")
			w.do(`PUT /api/permissions/%2F/a {"configure":".*","write":".*","read":".*"}`)
			declare(t, w, "q")
			want := c.deleted
			w.elsewhere = func() error { return w.DeleteUser(t.Context(), "a") }
			if cutOff {
				want, w.elsewhere = c.cutOff, func() error { return leader.ErrUnavailable }
			}
			if got := w.as("a", c.request); got.Code != want {
				t.Errorf("%s, cut off %v: %d %.100s, want %d", c.request, cutOff, got.Code, got.Body, want)
			}
			if _, made := w.User("back"); made {
				t.Errorf("%s, cut off %v: there is another administrator", c.request, cutOff)
			}
		}
	}
}

func TestAnExportHasWhatWasDoneElsewhere(t *testing.T) {
	w := newWorld(t)
	w.elsewhere = func() error { declare(t, w, "new"); return nil }
	w.steps([]step{{"GET /api/definitions", 200, `"name":"new"`}})
}
