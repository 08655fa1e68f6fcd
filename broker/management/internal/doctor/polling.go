package doctor

import (
	"fmt"
	"time"
)

// Polling holds the facts about the workers that serve a queue with basic.get. See observe.Polling. Its methods accept nil, which means
// that there are none.
type Polling struct {
	Idle, Usual, Held time.Duration
	Timeout           time.Duration // the queue's consumer timeout, if it has one
}

// patience is the time after which the workers have missed a poll.
func (p *Polling) patience() time.Duration { return p.Usual*3/2 + unservedFor*time.Second }

// onTime reports whether the next poll is still to be expected.
func (p *Polling) onTime() bool { return p != nil && p.Idle < p.patience() }

// busy reports whether the held messages are within the time that a job may take.
func (p *Polling) busy() bool {
	return p != nil && p.Held < max(batchTime, p.Usual*paceFactor, p.Timeout/2)
}

// explains reports whether a backlog of the given age is only what has arrived between two polls.
func (p *Polling) explains(oldest time.Duration) bool {
	return p != nil && p.Usual >= unservedFor*time.Second && oldest < p.patience()
}

func (p *Polling) evidence() []string {
	if p == nil || p.Usual == 0 {
		return nil
	}
	return []string{fmt.Sprintf("A client last polled it with basic.get %d s ago. Earlier pauses were at most %d s.", seconds(p.Idle), seconds(p.Usual))}
}
