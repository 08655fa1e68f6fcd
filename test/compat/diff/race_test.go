package diff

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyARunThatLostARaceIsRepeated(t *testing.T) {
	const fast, slow = time.Millisecond, 2 * time.Second
	for _, tt := range []struct {
		name         string
		took         time.Duration
		wrongRuns    int
		runs         int
		failed, late bool
	}{
		{"right in time", fast, 0, 1, false, false},
		{"right although late", slow, 0, 1, false, false},
		{"wrong in time", fast, 1, 1, true, false},
		{"wrong and late once", slow, 1, 2, false, false},
		{"wrong and late every time", slow, raceAttempts, raceAttempts, true, true},
		{"waiting for an expired message", time.Hour, 0, raceAttempts, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runs := 0
				failures := NewRunner(nil, &Broker{}).Try(t.Context(), &Scenario{Want: "true", Run: func(s *S) {
					runs++
					s.Race(time.Second, func() { s.Pause(tt.took) })
					s.Record("%v", runs > tt.wrongRuns)
				}})
				if failed := len(failures) > 0; runs != tt.runs || failed != tt.failed || (failed && failures[0].Late != tt.late) {
					t.Errorf("%d runs with failures %+v, want %d runs, failed=%v, late=%v", runs, failures, tt.runs, tt.failed, tt.late)
				}
			})
		})
	}
}
