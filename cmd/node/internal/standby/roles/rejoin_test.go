package roles

import (
	"encoding/pem"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// withLimitedPair calls test when b follows a with a maximum lag, at level 6.
func withLimitedPair(t *testing.T, test func(t *testing.T, a, b *site)) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.level.Store(level.Sixth)
		b.level.Store(level.Sixth)
		r := b.request()
		r.MaxLagSeconds = 5
		b.mustFollow(t, r)
		test(t, a, b)
	})
}

// must fails the test if a command has failed, and otherwise lets the clusters exchange their roles.
func (s *site) must(t *testing.T, command func() (standby.Status, error)) standby.Status {
	t.Helper()
	if _, err := command(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	return standby.Describe(s.Get(), time.Now())
}

func (s *site) mustPromote(t *testing.T) {
	t.Helper()
	s.must(t, func() (standby.Status, error) { return s.Promote(t.Context(), standby.PromoteRequest{Force: true}) })
}

func TestRejoinKeepsTheSettingsAndRefusesAnotherFencing(t *testing.T) {
	withLimitedPair(t, func(t *testing.T, a, b *site) {
		b.mustPromote(t)
		earlier := a.Get()
		a.mustPromote(t)
		b.mustPromote(t)
		_, err := a.Rejoin(t.Context(), earlier, "", "")
		refused(t, err, "changed meanwhile")
		status := a.must(t, func() (standby.Status, error) { return a.Rejoin(t.Context(), a.Get(), "", "") })
		if status.State != standby.Following || status.MaxLagSeconds != 5 || b.Get().Peer.URLs[0] != "http://a" {
			t.Errorf("a has %+v, and b has the peer %+v", status, b.Get().Peer)
		}
	})
}

func TestTheLoserOfTwoConcurrentCommandsLeavesThePairAlone(t *testing.T) {
	both := func(command func() error) error {
		other := make(chan error)
		go func() { other <- command() }()
		return errors.Join(command(), <-other)
	}
	withLimitedPair(t, func(t *testing.T, a, b *site) {
		b.mustPromote(t)
		fenced := a.Get()
		if err := both(func() error { return errorOf(a.Rejoin(t.Context(), fenced, "", "")) }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		a.expect(t, pair.Standby, standby.Following)
	})
	withSites(t, func(t *testing.T, _, b *site) {
		err := both(func() error { return errorOf(b.Follow(t.Context(), b.request(), "admin")) })
		if refused(t, err, "another command"); strings.Contains(err.Error(), "forget_standby") {
			t.Error(err)
		}
	})
}

func TestASuspendedMaxLagUnblocksPublishersAndKeepsFencing(t *testing.T) {
	withLimitedPair(t, func(t *testing.T, a, b *site) {
		b.noRounds.Store(true)
		time.Sleep(10 * time.Second)
		for _, suspended := range []bool{true, false, true} {
			status := a.must(t, func() (standby.Status, error) { return a.SuspendMaxLag(t.Context(), suspended) })
			if status.PublishersBlocked == suspended || status.MaxLagSuspended != suspended {
				t.Errorf("suspended: %t: %+v", suspended, status)
			}
		}
		_, err := b.SuspendMaxLag(t.Context(), true)
		refused(t, err, "on the primary")
		b.mustPromote(t)
		a.expect(t, pair.Fenced, standby.Diverged)
		if a.mustPromote(t); a.Get().MaxLagSuspended {
			t.Error("the suspension has outlasted a change of roles")
		}
		a.level.Store(int64(level.Fifth))
		_, err = a.SuspendMaxLag(t.Context(), true)
		refused(t, err, "level")
	})
}

func TestAForgottenStandbysPromotionIsReportedAndFencesNothing(t *testing.T) {
	withLimitedPair(t, func(t *testing.T, a, b *site) {
		forget := func() (standby.Status, error) { return a.Forget(t.Context()) }
		a.must(t, forget)
		if a.must(t, forget).FormerStandbyPromoted {
			t.Error("a standby was reported as promoted")
		}
		b.mustPromote(t)
		if status := standby.Describe(a.Get(), time.Now()); !status.FormerStandbyPromoted || !status.Serving {
			t.Errorf("after the promotion: %+v", status)
		}
		if a.must(t, forget).FormerStandbyPromoted {
			t.Error("forget_standby has not ended the report")
		}
	})
}

func TestAStandbyWithoutARecoveryPointCanBeOpened(t *testing.T) {
	withSites(t, func(t *testing.T, _, b *site) {
		b.noRounds.Store(true)
		b.mustFollow(t, b.request())
		_, err := b.Forget(t.Context())
		refused(t, err, "--allow-incomplete")
		_, err = b.Promote(t.Context(), standby.PromoteRequest{Force: true})
		refused(t, err, "--allow-incomplete")
		b.must(t, func() (standby.Status, error) {
			return b.Promote(t.Context(), standby.PromoteRequest{Force: true, AllowIncomplete: true})
		})
		b.expect(t, pair.Primary, standby.Diverged)
		s := b.Get()
		if _, _, ok := s.PromotedCopy(s.ID, s.Generation, true); ok {
			t.Error("the positions of an incomplete copy count")
		}
	})
}

func TestThePrimaryLearnsOfItsStandbysFaults(t *testing.T) {
	withLimitedPair(t, func(t *testing.T, a, b *site) {
		for _, want := range []string{"disk", ""} {
			b.ownFaults.Store(&want)
			if time.Sleep(2 * faultsInterval); a.Get().Peer.Faults != want {
				t.Errorf("the primary has %q, want %q", a.Get().Peer.Faults, want)
			}
		}
	})
}

func TestForgettingAFormerStandbyKeepsThePair(t *testing.T) {
	withLimitedPair(t, func(t *testing.T, a, _ *site) {
		s := a.Get()
		s.Former = pair.Former{ID: "earlier", Promoted: true}
		if s, err := a.Set(t.Context(), s); err != nil || !standby.Describe(s, time.Now()).FormerStandbyPromoted {
			t.Errorf("got %+v, %v", s, err)
		}
		status := a.must(t, func() (standby.Status, error) { return a.ForgetFormer(t.Context()) })
		if status.FormerStandbyPromoted || status.State != standby.Following {
			t.Errorf("got %+v", status)
		}
	})
}

func TestRejoinKeepsTheSystemsAuthoritiesBesideAPrivateOne(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.StartTLS() // only for its certificate
	private := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	server.Close()
	withSites(t, func(t *testing.T, a, b *site) {
		r := b.request()
		r.OwnCACert = private
		b.mustFollow(t, r)
		time.Sleep(3 * time.Second)
		b.mustPromote(t)
		a.must(t, func() (standby.Status, error) { return a.Rejoin(t.Context(), a.Get(), "", "") })
		if a.Get().Peer.CACert != private || b.Get().Peer.CACert != "" {
			t.Errorf("a verifies b with %q, and b verifies a with %q", a.Get().Peer.CACert, b.Get().Peer.CACert)
		}
	})
}
