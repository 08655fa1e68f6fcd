package quota

import (
	"cmp"
	"slices"
	"time"
)

const (
	// burst is a token bucket's capacity, expressed as the time that it takes to fill.
	burst = 100 * time.Millisecond
	// minWait is the shortest wait for tokens. Several messages are then admitted together, and share one log entry and fsync.
	minWait = 10 * time.Millisecond
	// maxWait caps the wait for tokens, so that a very large deficit cannot overflow a time.Duration.
	maxWait = time.Minute
	// A node that uses at least this fraction of its share of a rate quota is assumed to need a larger share.
	saturation = 0.9
	// negligible is the threshold below which a rate is reported as 0.
	negligible = 0.01
)

// bucket is a token bucket whose balance may go negative (debt). A message of any size is admitted when there is no debt, and
// the next message waits until the resulting debt is repaid.
type bucket struct {
	share    float64 // tokens per second
	tokens   float64
	filledAt time.Time

	// Demand is measured by how many refill tokens fit into the bucket. Repaying a debt therefore counts as demand.
	offered, absorbed float64 // refill tokens generated, and those that fit, since the last measurement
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

// wait returns how long it takes to pay the debt, or 0 if there is none.
func (b *bucket) wait() time.Duration {
	if b.tokens >= 0 && b.share > 0 {
		return 0
	}
	if b.share*maxWait.Seconds() <= -b.tokens || b.share == 0 {
		return maxWait
	}
	return max(time.Duration(-b.tokens/b.share*float64(time.Second)), minWait)
}

// measure ends an interval. waiting is the highest number of connections that waited at once.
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

// fairShare returns the most that this node may use of limit, by weighted max-min fairness. Nodes with low demand keep what
// they use, and the rest is split in proportion to each node's waiting connections. An idle node thus reserves nothing, but
// can start publishing at once. fairShare reorders the others slice.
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
