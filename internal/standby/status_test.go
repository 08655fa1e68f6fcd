package standby

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/standby/pair"
)

func TestOnlyARecentRecoveryPointCountsAsFollowing(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	ago := func(seconds int) time.Time { return now.Add(-time.Duration(seconds) * time.Second) }
	const unknown = -1
	for name, c := range map[string]struct {
		progress pair.Progress
		state    Condition
		lag      float64
	}{
		"recent":               {pair.Progress{Since: ago(900), Point: ago(1)}, Following, 1},
		"old":                  {pair.Progress{Since: ago(900), Point: ago(60), Reported: now}, Lagging, 60},
		"in the future":        {pair.Progress{Since: ago(900), Point: ago(-60)}, Lagging, unknown},
		"nothing known":        {pair.Progress{}, Lagging, unknown},
		"first copy":           {pair.Progress{Since: ago(900), Reported: ago(20)}, Copying, 900},
		"silent first copy":    {pair.Progress{Since: ago(900), Reported: ago(90)}, Lagging, 900},
		"failing first copy":   {pair.Progress{Since: ago(9), Reported: now, Error: "x"}, Lagging, 9},
		"stopped a moment ago": {pair.Progress{Point: ago(1), Stopped: true}, Stopped, 1},
	} {
		for _, role := range []pair.Role{pair.Primary, pair.Standby} {
			got, lag := Describe(pair.State{Role: role, Progress: c.progress}, now), float64(unknown)
			if got.LagSeconds != nil {
				lag = *got.LagSeconds
			}
			if got.State != c.state || lag != c.lag {
				t.Errorf("%s, %s: %s with lag %v, want %s with lag %v", role, name, got.State, lag, c.state, c.lag)
			}
		}
	}
}

func TestALagAboveMaxLagIsNotFollowing(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	s := pair.State{Role: pair.Standby, Progress: pair.Progress{Point: now.Add(-9 * time.Second)}}
	for maxLag, want := range map[time.Duration]Condition{0: Following, 5 * time.Second: Lagging, time.Minute: Following} {
		if s.MaxLag = maxLag; Describe(s, now).State != want {
			t.Errorf("with max-lag %v, the state is %s", maxLag, Describe(s, now).State)
		}
	}
}

func TestAFencedClusterDropsTheRemedyOfItsFormerStandby(t *testing.T) {
	s := pair.State{Role: pair.Fenced, Progress: pair.Progress{Stopped: true, Error: "run promote --force"}}
	if text := Describe(s, time.Now()).LastError; text != "" {
		t.Errorf("the last error is %q", text)
	}
}
