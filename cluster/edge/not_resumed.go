package edge

import (
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// resumeResponseTime is how long a cancellation counts as the response to Resume. A successful Resume has no response that could end this
// time earlier.
const resumeResponseTime = 3 * time.Second

// resumes records the consumers that a new link has asked to resume after their delivery lease had expired.
type resumes struct {
	subs []uint64
	sent time.Time
}

func resumesIn(requests []leader.Request) resumes {
	list := resumes{sent: time.Now()}
	for _, request := range requests {
		if r, ok := request.(leader.Resume); ok && !r.Cancelled {
			list.subs = append(list.subs, r.Sub)
		}
	}
	slices.Sort(list.subs)
	return list
}

// explain returns the reason for a cancellation.
func (r *resumes) explain(c leader.Cancelled) error {
	if _, resumed := slices.BinarySearch(r.subs, c.Sub); resumed && errors.Is(c.Err, leader.ErrNoQueue) && time.Since(r.sent) < resumeResponseTime {
		return leader.ErrNotResumed
	}
	return c.Err
}
