package observe

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
)

// Polling describes the workers that serve a queue with basic.get, in seconds. A poll counts if it removes a message or finds none, so
// an operator who looks at messages and requeues them is not a worker.
type Polling struct {
	Idle  int64 // since the last poll
	Usual int64 // the longest recent pause between polls; 0 before the second poll
	Held  int64 // for how long messages have been held without any acknowledgement
}

const (
	// maxPollPause is the longest pause that counts as a rhythm, in seconds. It covers an hourly job.
	maxPollPause = 3900
	// A pause is forgotten after pauseMemory times its length, so that a past outage does not hide the next one.
	pauseMemory = 5
)

// polls tracks the use of basic.get on one queue. Its times are Unix seconds.
type polls struct {
	gets, finished, acks uint64 // the counters at the last sample
	last, usual, usualAt int64
	heldSince            int64 // 0 while no message is held
	active               bool  // basic.get was used since the queue last had a consumer
}

// note returns the updated tracker, which stays nil for a queue that was never polled.
func (p *polls) note(f *leader.Figures, second int64) *polls {
	acks, unacknowledged := f.Events[stats.Ack], f.Events[stats.GetNoAck]+f.Events[stats.GetEmpty]
	gets, finished := f.Events[stats.Get]+unacknowledged, acks+unacknowledged
	if gets == 0 {
		return nil
	}
	if p == nil {
		p = new(polls)
	}
	if f.Consumers > 0 || (!p.active && gets == p.gets) {
		*p = polls{gets: gets, finished: finished, acks: acks}
		return p
	}
	if finished != p.finished {
		p.polled(second)
	}
	if f.Unacked == 0 {
		p.heldSince = 0
	} else if p.heldSince == 0 || acks != p.acks {
		p.heldSince = second
	}
	p.gets, p.finished, p.acks, p.active = gets, finished, acks, true
	return p
}

func (p *polls) polled(second int64) {
	if p.last == 0 {
		p.last = p.heldSince // the first job shows the pace too
	}
	pause := second - p.last
	if p.last != 0 && pause > 0 && pause <= maxPollPause && (pause >= p.usual || second-p.usualAt > pauseMemory*p.usual) {
		p.usual, p.usualAt = pause, second
	}
	p.last = second
}

// at returns nil unless workers poll the queue.
func (p *polls) at(second int64) *Polling {
	if p == nil || (p.last == 0 && p.heldSince == 0) {
		return nil
	}
	now := &Polling{Idle: max(second-max(p.last, p.heldSince), 0), Usual: p.usual}
	if p.heldSince != 0 {
		now.Held = max(second-p.heldSince, 0)
	}
	return now
}
