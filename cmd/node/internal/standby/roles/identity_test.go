package roles

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// failOver pairs the sites, and promotes b while a is cut off.
func failOver(t *testing.T, a, b *site) {
	t.Helper()
	b.mustFollow(t, b.request())
	b.queues.Store(3)
	a.hung.Store(true)
	a.deposed.Store(true)
	if _, err := b.Promote(t.Context(), force); err != nil {
		t.Fatal(err)
	}
}

func (s *site) comeBack() {
	s.hung.Store(false)
	s.deposed.Store(false)
	time.Sleep(time.Minute)
}

func (s *site) overwrite() standby.FollowRequest {
	r := s.request()
	r.Overwrite = true
	return r
}

func TestAPairSurvivesForcedRecoveries(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		failOver(t, a, b)
		a.recoveries.Add(1)
		a.comeBack()
		a.expect(t, pair.Fenced, standby.Diverged)
		a.deposed.Store(true) // only the offer has the next ID
		b.deposed.Store(true)
		time.Sleep(time.Second)
		a.recoveries.Add(1)
		a.mustFollow(t, a.overwrite())
		if got := b.Get().Peer.ClusterID; got != a.ID() {
			t.Errorf("the peer's ID is %s, want %s", got, a.ID())
		}
		_, err := a.reconcile(t.Context(), new(a.Get()).Report(a.ID()))
		refused(t, err, "not paired")
	})
}

func TestAForgottenPrimaryIsFencedWhenItReturns(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		failOver(t, a, b)
		forget := func() {
			if _, err := b.Forget(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		forget()
		if _, err := b.update(t.Context(), func(s *pair.State) (bool, error) {
			return true, s.Accept(pair.Offer{Standby: pair.Report{ClusterID: "id-c"}, NewCopy: true}, "other", true, time.Now())
		}); err != nil {
			t.Fatal(err)
		}
		a.comeBack()
		a.expect(t, pair.Fenced, standby.Diverged)
		refused(t, errorOf(a.Follow(t.Context(), a.overwrite(), "")), "already has the standby")
		if s := b.Get(); s.Peer.ClusterID != "id-c" || s.Closed {
			t.Errorf("the replaced cluster has changed the new pair: %+v", s)
		}
		forget()
		a.mustFollow(t, a.overwrite())
		a.expect(t, pair.Standby, standby.Following)
	})
}

func TestLocalUsersExistAndDoNotGrowInAFailback(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.missingUser = "guest"
		failOver(t, a, b)
		a.comeBack()
		if _, err := a.Follow(t.Context(), a.overwrite(), "copied"); err != nil {
			t.Fatal(err)
		}
		for _, s := range []*site{a, b} {
			if status, err := s.Status(t.Context()); err != nil || !slices.Equal(status.LocalUsers, []string{"admin"}) {
				t.Errorf("%s: %+v, %v", s.name, status, err)
			}
		}
	})
}
