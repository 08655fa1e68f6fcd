package leader

import (
	"context"
	"time"
)

// MaxRateWait limits how long a get or a drain waits for its turn under a queue's delivery rate. It is shorter than the time for which
// common clients wait for a response, such as Bunny's 15 s.
const MaxRateWait = 10 * time.Second

type rateDeadlineKey struct{}

// WithRateDeadline lets a get that is made with the returned context wait until the given time for its turn. See Get.RateWait.
func WithRateDeadline(ctx context.Context, until time.Time) context.Context {
	return context.WithValue(ctx, rateDeadlineKey{}, until)
}

// RateDeadline returns the time set by WithRateDeadline, or the zero time.
func RateDeadline(ctx context.Context) time.Time {
	until, _ := ctx.Value(rateDeadlineKey{}).(time.Time)
	return until
}
