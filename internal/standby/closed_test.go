package standby

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/standby/pair"
)

func TestRefusalNamesThePrimary(t *testing.T) {
	peer := pair.Peer{Name: "east", URLs: []string{"https://east:15671"}, Password: "secret"}
	for _, s := range []pair.State{
		{Role: pair.Standby}, {Role: pair.Fenced}, {Role: pair.Fenced, Switchover: pair.Switchover{Active: true}},
	} {
		if s.Peer = peer; Refusal(s) != "" {
			t.Errorf("an open cluster refuses clients: %s", Refusal(s))
		}
		if s.Closed = true; !strings.HasSuffix(Refusal(s), "primary east (https://east:15671)") {
			t.Errorf("role %s: the reason is %q", s.Role, Refusal(s))
		}
	}
	if got := Refusal(pair.State{Role: pair.Primary, Closed: true, Peer: peer}); got == "" || strings.Contains(got, "east") {
		t.Errorf("a cluster that is being promoted gives the reason %q", got)
	}
}

func TestMaxLagBlocksPublishersOnlyIfAStandbyCanCatchUp(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, tc := range map[string]struct {
		change func(*pair.State)
		blocks bool
	}{
		"above the limit": {func(*pair.State) {}, true},
		"unknown lag":     {func(s *pair.State) { s.Progress.Point = now.Add(time.Hour) }, true},
		"at the limit":    {func(s *pair.State) { s.MaxLag = time.Minute }, false},
		"no limit":        {func(s *pair.State) { s.MaxLag = 0 }, false},
		"first copy":      {func(s *pair.State) { s.Progress.Point = time.Time{} }, false},
		"diverged":        {func(s *pair.State) { s.Promotion.Forced = true }, false},
		"standby":         {func(s *pair.State) { s.Role = pair.Standby }, false},
	} {
		s := pair.State{Role: pair.Primary, MaxLag: time.Second}
		s.Progress = pair.Progress{Since: now.Add(-time.Hour), Point: now.Add(-time.Minute)}
		if tc.change(&s); BlocksPublishers(s, now) != tc.blocks {
			t.Errorf("%s: blocks is %t", name, !tc.blocks)
		}
	}
}

func TestAStoredMaxLagBelowTheMinimumCountsAsTheMinimum(t *testing.T) {
	point := time.Unix(1e9, 0)
	s := pair.State{Role: pair.Primary, MaxLag: time.Second, Progress: pair.Progress{Point: point}}
	for lag, blocks := range map[time.Duration]bool{2 * time.Second: false, MinMaxLag: false, MinMaxLag + 1: true} {
		if got := Describe(s, point.Add(lag)); got.PublishersBlocked != blocks || got.MaxLagSeconds != MinMaxLag.Seconds() {
			t.Errorf("at a lag of %v: %+v", lag, got)
		}
	}
}

func TestThePeersNameStaysTextInARefusal(t *testing.T) {
	s := pair.State{Role: pair.Standby, Closed: true, Peer: pair.Peer{Name: "Zürich\r\n\x1b[2J\u009b\u2028\u202e'"}}
	if got := Refusal(s); !strings.HasSuffix(got, `primary Zürich\r\n\x1b[2J\u009b\u2028\u202e'`) {
		t.Errorf("the reason is %q", got)
	}
}
