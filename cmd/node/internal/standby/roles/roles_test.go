package roles

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/node/internal/standby/link"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

var force = standby.PromoteRequest{Force: true}

func errorOf(_ standby.Status, err error) error { return err }

func TestARefusedFollowChangesNeitherCluster(t *testing.T) {
	type request = standby.FollowRequest
	for want, spoil := range map[string]func(a, b *site, r *request){
		"unencrypted":           func(_, _ *site, r *request) { r.AllowPlaintext = false },
		"--own-url":             func(_, _ *site, r *request) { r.OwnURLs = []string{"b:15672"} },
		"credentials":           func(_, _ *site, r *request) { r.URLs = []string{"https://u:secret@a"} },
		"1 to 32":               func(_, _ *site, r *request) { r.URLs = nil },
		"are required":          func(_, _ *site, r *request) { r.Password = "" },
		"PEM":                   func(_, _ *site, r *request) { r.CACert = "x" },
		"max_lag_seconds":       func(_, _ *site, r *request) { r.MaxLagSeconds = -1 },
		"local users":           func(_, _ *site, r *request) { r.User = "guest" },
		"follow itself":         func(_, _ *site, r *request) { r.URLs = []string{"http://b"} },
		"a standby needs":       func(_, b *site, _ *request) { b.level.Add(-1) },
		"a primary with a":      func(a, _ *site, _ *request) { a.level.Add(-1) },
		"upgrade the standby":   func(a, _ *site, _ *request) { a.level.Add(1) },
		"it has queues":         func(_, b *site, _ *request) { b.queues.Store(1) },
		"would delete all":      func(a, b *site, r *request) { a.queues.Store(0); b.queues.Store(1); r.Overwrite = true },
		"forget_standby on the": func(a, _ *site, _ *request) { a.force(pair.Primary) },
		"itself a standby":      func(a, _ *site, _ *request) { a.deposed.Store(true); a.force(pair.Standby) },
		"forget_standby here":   func(_, b *site, r *request) { b.force(pair.Primary); r.Overwrite = true },
		"backup --unreplicated": func(_, b *site, _ *request) { b.force(pair.Fenced) },
	} {
		withSites(t, func(t *testing.T, a, b *site) {
			b.deposed.Store(true)
			r := b.request()
			spoil(a, b, &r)
			refused(t, errorOf(b.Follow(t.Context(), r, "")), want)
			if a.Get().Version+b.Get().Version != 0 {
				t.Errorf("%s: a state has changed", want)
			}
		})
	}
}

// force pairs a site with a third cluster.
func (s *site) force(role pair.Role) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.state = pair.State{ID: "other", Role: role, Generation: 1, Peer: pair.Peer{ClusterID: "id-c"}}
}

func TestFollowSurvivesItsRequestAndANewQueue(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		ctx, cancel := context.WithCancel(t.Context())
		a.onCall = func(string) { cancel(); b.lastID.Store(8) }
		if _, err := b.Follow(ctx, b.request(), "admin"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		b.expect(t, pair.Standby, standby.Following)
		if sa, sb := a.Get(), b.Get(); sa.Shift != -8 || sb.Shift != 8 || !slices.Equal(sa.LocalUsers, []string{"admin", "guest"}) {
			t.Errorf("%+v\n%+v", sa, sb)
		}
	})
}

func TestAnIdlePairWritesNothingAndThePrimaryCallsOnceAMinute(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.mustFollow(t, b.request())
		time.Sleep(5 * exchangeInterval / 2) // count between two calls, after the first copy
		versions, toA, toB := a.Get().Version+b.Get().Version, a.calls.Load(), b.calls.Load()
		time.Sleep(time.Minute)
		if n := a.calls.Load() - toA; a.Get().Version+b.Get().Version != versions || n != 60 || b.calls.Load() != toB+1 {
			t.Errorf("%d calls to the primary, and %d to the standby\n%+v\n%+v", n, b.calls.Load()-toB, a.Get(), b.Get())
		}
	})
}

func TestFollowUpdatesAPairAndTheFollowerRunsOnlyOnTheLeader(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		r := b.request()
		b.mustFollow(t, r)
		b.queues.Store(3)
		copyEpoch := b.Get().CopyEpoch
		r.Password, r.MaxLagSeconds = "new", 30
		b.mustFollow(t, r)
		if s := a.Get(); s.MaxLag != 30*time.Second || s.Peer.Password != "new" || b.Get().CopyEpoch != copyEpoch || b.follows.Load() != 2 {
			t.Errorf("%d followers started\n%+v\n%+v", b.follows.Load(), s, b.Get())
		}
		b.deposed.Store(true)
		if time.Sleep(time.Second); b.followers.Load()+a.follows.Load() != 0 {
			t.Error("a follower runs elsewhere than on the standby's leader")
		}
		refused(t, errorOf(b.Forget(t.Context())), "promote --force")
		if status, err := a.Forget(t.Context()); err != nil || status.State != standby.Unpaired {
			t.Fatal(status, err)
		}
		refused(t, errorOf(b.Follow(t.Context(), r, "")), "has forgotten it")
		refused(t, errorOf(b.Switchover(t.Context(), standby.SwitchoverRequest{})), "not paired with the caller")
	})
}

func TestSwitchoversReverseTheRolesQuickly(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.mustFollow(t, b.request())
		for range 4 {
			began, copyEpoch := time.Now(), a.Get().CopyEpoch
			if status, err := b.Switchover(t.Context(), standby.SwitchoverRequest{}); err != nil || !status.Serving || !a.Get().Closed {
				t.Fatal(status, err)
			}
			if took := time.Since(began); took > 1500*time.Millisecond {
				t.Errorf("the switchover took %v", took)
			}
			time.Sleep(2 * roundTrip)
			a.expect(t, pair.Standby, standby.Following)
			b.expect(t, pair.Primary, standby.Following)
			if a.Get().CopyEpoch != copyEpoch || a.followers.Load() != 1 || b.followers.Load() != 0 {
				t.Fatalf("the old primary does not simply follow: %+v", a.Get())
			}
			a, b = b, a
		}
	})
}

func TestASwitchoverSurvivesItsRequestAndChangesOfLeader(t *testing.T) {
	for after := time.Duration(0); after < 1500*time.Millisecond; after += 100 * time.Millisecond {
		withSites(t, func(t *testing.T, a, b *site) {
			b.mustFollow(t, b.request())
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			b.whenSwitching(func() { time.AfterFunc(after, cancel) })
			_, _ = b.Switchover(ctx, standby.SwitchoverRequest{})
			for _, deposed := range []bool{true, false} {
				a.deposed.Store(deposed)
				b.deposed.Store(deposed)
				time.Sleep(3 * time.Second)
			}
			a.expect(t, pair.Standby, standby.Following)
			b.expect(t, pair.Primary, standby.Following)
		})
	}
}

func TestThePrimaryResumesAfterAFailedSwitchover(t *testing.T) {
	for _, abort := range []bool{false, true} {
		withSites(t, func(t *testing.T, a, b *site) {
			b.mustFollow(t, b.request())
			b.whenSwitching(func() { b.noRounds.Store(true) })
			time.AfterFunc(2*time.Second, func() {
				if !a.Get().Frozen {
					t.Error("the primary has not frozen")
				}
				if abort {
					_, _ = b.AbortSwitchover(t.Context())
				}
			})
			began := time.Now()
			refused(t, errorOf(b.Switchover(t.Context(), standby.SwitchoverRequest{TimeoutSeconds: 5})), "aborted or timed out")
			if early := time.Since(began) < 5*time.Second; early != abort {
				t.Errorf("the attempt ended after %v", time.Since(began))
			}
			time.Sleep(2 * roundTrip)
			a.expect(t, pair.Primary, standby.Following)
			b.expect(t, pair.Standby, standby.Following)
		})
	}
}

// whenSwitching calls f in the background once a switchover has begun.
func (s *site) whenSwitching(f func()) {
	go func() {
		for !s.Get().Switchover.Active {
			time.Sleep(time.Millisecond)
		}
		f()
	}()
}

func TestASwitchoverDoesNotCloseThePrimaryIfRoundsHaveJustStopped(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.mustFollow(t, b.request())
		b.noRounds.Store(true)
		refused(t, errorOf(b.Switchover(t.Context(), standby.SwitchoverRequest{})), "not started")
		if s := a.Get(); s.Switchover.Attempt != 0 || s.Closed {
			t.Errorf("%+v", s)
		}
	})
}

func TestASwitchoverThatCannotWorkDoesNotCloseThePrimary(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		r := b.request()
		r.OwnURLs = []string{"http://nowhere"}
		b.noRounds.Store(true)
		b.mustFollow(t, r)
		refused(t, errorOf(b.Promote(t.Context(), force)), "first copy")
		refused(t, errorOf(b.Switchover(t.Context(), standby.SwitchoverRequest{})), "not caught up")
		b.noRounds.Store(false)
		refused(t, errorOf(b.Switchover(t.Context(), standby.SwitchoverRequest{})), "--own-url")
		refused(t, errorOf(a.Switchover(t.Context(), standby.SwitchoverRequest{})), "on the standby")
		if s := a.Get(); s.Switchover.Attempt != 0 || s.Closed {
			t.Errorf("%+v", s)
		}
	})
}

func TestAForcedPromotionFencesTheOldPrimaryAndAllowsAFailback(t *testing.T) {
	for outage := 10 * time.Second; outage < 15*time.Second; outage += 700 * time.Millisecond {
		withSites(t, func(t *testing.T, a, b *site) {
			b.mustFollow(t, b.request())
			a.hung.Store(true)
			a.deposed.Store(true)
			b.staysFrozen.Store(true)
			point := b.Get().Progress.Point
			refused(t, errorOf(b.Promote(t.Context(), standby.PromoteRequest{})), "--force")
			for range 2 {
				if status, err := b.Promote(t.Context(), force); err != nil || !status.Serving || !status.RecoveryPoint.Equal(point) {
					t.Fatal(status, err)
				}
			}
			time.Sleep(outage)
			a.hung.Store(false)
			time.Sleep(5 * time.Second)
			a.expect(t, pair.Fenced, standby.Diverged)
			b.expect(t, pair.Primary, standby.Diverged)
			a.deposed.Store(false)
			r, id := a.request(), a.Get().ID
			r.Overwrite = true
			a.mustFollow(t, r)
			b.expect(t, pair.Primary, standby.Following)
			if _, err := a.Switchover(t.Context(), standby.SwitchoverRequest{}); err != nil || a.Get().ID != id {
				t.Fatal(err, a.Get())
			}
		})
	}
}

func TestAStartingPrimaryAsksItsPeer(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.mustFollow(t, b.request())
		a.deposed.Store(true)
		a.hung.Store(true)
		b.hung.Store(true)
		if _, err := b.Promote(t.Context(), force); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if a.AwaitPeer(t.Context()); time.Since(began) != startTimeout || a.Get().Closed {
			t.Errorf("waited %v for an absent peer", time.Since(began))
		}
		b.hung.Store(false)
		a.noMajority.Store(true)
		time.Sleep(time.Minute)
		a.expect(t, pair.Primary, standby.Lagging)
		time.AfterFunc(time.Minute, func() { a.noMajority.Store(false) })
		a.AwaitPeer(t.Context())
		a.expect(t, pair.Fenced, standby.Diverged)
	})
}

// A starting node passes through the cluster's earlier roles while it replays its log.
func TestAStartingNodeReportsNoRole(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.mustFollow(t, b.request())
		a.starting.Store(true)
		if status, err := a.Status(t.Context()); err == nil {
			t.Errorf("a starting node reports %+v", status)
		}
	})
}

func TestTheLinkSkipsAHungURLButWaitsForASlowRound(t *testing.T) {
	withSites(t, func(t *testing.T, _, b *site) {
		began := time.Now()
		peer := pair.Peer{URLs: []string{"http://hung", "http://a", "http://nowhere"}}
		body, err := b.cfg.Caller.Call(t.Context(), peer, standby.CallRound, []byte("request"))
		if took := time.Since(began); err != nil || took != 22*time.Second+roundTrip {
			t.Fatal(took, err)
		}
		defer body.Close()
		if _, err = io.ReadAll(body); err == nil || !strings.Contains(err.Error(), "sent nothing for 30s") {
			t.Error(err)
		}
	})
}

func FuzzServe(f *testing.F) {
	report := pair.Report{ID: "pair", ClusterID: "id-b", Generation: 2, Role: pair.Primary}
	urls := []string{"https://host"}
	for _, seed := range []any{
		exchange{Report: report},
		offer{Level: level.Fifth, Offer: pair.Offer{Standby: report, URLs: urls, PrimaryURLs: urls, User: "u", Password: "p"}},
	} {
		data, err := json.Marshal(seed)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, call := range []string{standby.CallPair, standby.CallExchange} {
			s := &site{name: "a", state: pair.State{ID: "pair", Role: pair.Primary, Generation: 1, Peer: pair.Peer{ClusterID: "id-b"}}}
			s.level.Store(int64(level.Fifth))
			caller := link.NewCaller(link.Config{}) // never dials, because the peer has no URL
			r := New(Config{Store: s, Cluster: s, Checker: s.checker(), Caller: caller, Logger: slog.New(slog.DiscardHandler)})
			out := httptest.NewRecorder()
			err := r.Serve(t.Context(), call, bytes.NewReader(data), flusher{out})
			if err != nil && (out.Body.Len() > 0 || s.Get().Version > 0) {
				t.Errorf("%s failed after it had an effect: %v", call, err)
			}
		}
	})
}

func TestBothClustersShowThatThePrimaryCannotCallTheStandby(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		wrong, right := b.request(), b.request()
		wrong.OwnURLs, right.OwnURLs = []string{"http://nowhere"}, []string{"http://b"}
		for _, r := range []standby.FollowRequest{wrong, right, wrong} {
			b.mustFollow(t, r)
			time.Sleep(5 * time.Second)
			versions := a.Get().Version + b.Get().Version
			time.Sleep(2 * checkInterval)
			for _, s := range []*site{a, b} {
				got := standby.Describe(s.Get(), time.Now()).LastError
				if want := r.OwnURLs[0] == wrong.OwnURLs[0]; (got != "") != want {
					t.Errorf("%s has the error %q with the URLs %q", s.name, got, r.OwnURLs)
				}
			}
			if a.Get().Version+b.Get().Version != versions {
				t.Error("an unchanged result was stored again")
			}
		}
	})
}

func TestSwitchoverFromAPrimaryAtALowerLevel(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.level.Add(1)
		limited := b.request()
		limited.MaxLagSeconds = 30
		b.mustFollow(t, limited)
		refused(t, errorOf(b.Switchover(t.Context(), standby.SwitchoverRequest{})), "--max-lag")
		a.expect(t, pair.Primary, standby.Following)

		b.mustFollow(t, b.request())
		status, err := b.Switchover(t.Context(), standby.SwitchoverRequest{})
		if err != nil || !status.Serving || !strings.Contains(status.LastError, "level 5") {
			t.Fatalf("got %+v, %v; want a primary and a warning", status, err)
		}

		a.level.Add(1)
		time.Sleep(2 * time.Second)
		if status, err := a.Switchover(t.Context(), standby.SwitchoverRequest{}); err != nil || status.LastError != "" {
			t.Fatalf("at the same level: %+v, %v", status, err)
		}
	})
}

func TestAMaxLagBelowTheMinimumIsRaised(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		r := b.request()
		r.MaxLagSeconds = 1
		if b.mustFollow(t, r); a.Get().MaxLag != standby.MinMaxLag || b.Get().MaxLag != standby.MinMaxLag {
			t.Errorf("the clusters store %v and %v", a.Get().MaxLag, b.Get().MaxLag)
		}
	})
}
