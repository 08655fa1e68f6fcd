package migrate

import (
	"testing"
	"time"
)

func TestDueTimesAreCheckedAsTheOlderTargetChecksThem(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for value, accepted := range map[any]bool{
		now.UnixMilli(): true, now.Unix(): true, "60000": true, now: true, 1.8e12: false, "2027-01-15T08:00:00Z": false, now.UnixMicro(): false,
	} {
		if err := checkDueTimeBelowLevel4("x-deliver-at", value, now); (err == nil) != accepted {
			t.Errorf("%#v: %v, want accepted = %t", value, err, accepted)
		}
	}
}
