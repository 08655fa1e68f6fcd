package message

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

func TestDueTime(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for value, want := range map[any]int64{
		int64(1_800_000_000_500): 1_800_000_000_500, "1800000000500": 1_800_000_000_500, 1_800_000_000_499.25: 1_800_000_000_500,
		now: now.UnixMilli(), uint8(1): 1, int32(-1): 0,
	} {
		if got, err := DueTime(DeliverAt, value, now); got != want || err != nil {
			t.Errorf("%#v: got %d, %v, want %d", value, got, err, want)
		}
	}
	for _, value := range []any{nil, true, now.Unix(), int32(60), "+60000", "", "tomorrow", "1.5", []any{}, now.UnixMicro(), time.Unix(math.MaxInt64/2, 0)} {
		if _, err := DueTime(DeliverAt, value, now); !errors.Is(err, topology.ErrPreconditionFailed) {
			t.Errorf("%#v: got %v, want a refusal", value, err)
		}
	}
}
