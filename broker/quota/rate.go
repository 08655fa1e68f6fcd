package quota

import (
	"cmp"
	"slices"
	"time"
)

const (
	// burst is the time needed to fill an empty token bucket. It determines the bucket's capacity.
	burst = 100 * time.Millisecond
	// minWait is the minimum wait for tokens. It lets tokens accumulate for several messages, which then share one log entry and one fsync.
	minWait = 10 * time.Millisecond
	// maxWait caps the wait for tokens, so that a very large deficit cannot overflow a time.Duration.
	maxWait = time.Minute
	// saturation is the utilization at which a node reports its share of a rate quota as too small.
	saturation = 0.9
	// negligible is the threshold below which a rate is reported as 0.
	negligible = 0.01
)

// bucket is a token bucket whose balance may go negative (debt), so that even a message larger than the bucket can pass. It admits any
// message while the balance is not negative. After that, messages wait until refills have repaid the debt.
type bucket struct {
	share    float64 // tokens per second
	tokens   float64
	filledAt time.Time

	// Token use is measured from the refills. A full bucket discards new tokens, so every token that it does accept, even to repay debt,
	// replaces one that was spent.
	offered, absorbed float64 // refill tokens generated, and tokens actually added, since the last measurement
	demand            RateDemand
}

func (b *bucket) fill(now time.Time) {
	if !now.After(b.filledAt) {
		return
	}
	offered := b.share * now.Sub(b.filledAt).Seconds()
	tokens := min(b.tokens+offered, b.share*burst.Seconds())
	b.offered += offered
	b.absorbed += max(tokens-b.tokens, 0)
	b.tokens, b.filledAt = tokens, now
}

// wait returns the time needed to repay the debt, or 0 if there is no debt.
func (b *bucket) wait() time.Duration {
	if b.tokens >= 0 && b.share > 0 {
		return 0
	}
	if b.share*maxWait.Seconds() <= -b.tokens || b.share == 0 {
		return maxWait
	}
	return max(time.Duration(-b.tokens/b.share*float64(time.Second)), minWait)
}

// measure updates b.demand at the end of an interval. The last argument is the peak number of waiting connections.
func (b *bucket) measure(interval time.Duration, waiting int) {
	d := RateDemand{PerSecond: (b.demand.PerSecond + b.absorbed/interval.Seconds()) / 2}
	if d.PerSecond < negligible {
		d.PerSecond = 0
	}
	if b.absorbed > 0 && b.absorbed >= saturation*b.offered {
		d.Waiting = uint32(max(waiting, 1))
	}
	b.demand, b.offered, b.absorbed = d, 0, 0
}

// fairShare returns this node's share of a rate limit, using weighted max-min fairness. A peer that has no waiting connections and uses
// less than a fair share is allotted only its current rate, so an idle peer reserves nothing. The rest is split among the remaining nodes
// in proportion to their waiting connections. Every node's weight is at least 1, so that this node gets a share even while idle and can
// start publishing at once. fairShare reorders the slice passed to it.
func fairShare(limit float64, own RateDemand, others []RateDemand) float64 {
	weight := float64(max(own.Waiting, 1))
	total := weight
	for _, d := range others {
		total += float64(max(d.Waiting, 1))
	}
	slices.SortFunc(others, func(a, b RateDemand) int { return cmp.Compare(a.PerSecond, b.PerSecond) })
	for _, d := range others {
		if d.Waiting == 0 && d.PerSecond < limit/total {
			limit, total = limit-d.PerSecond, total-1
		}
	}
	return limit * weight / total
}
