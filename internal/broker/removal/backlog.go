package removal

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// backlogShare is the fraction of a record's memory for the backlog. One half of it is for jobs, and the other for their batches.
	backlogShare = 5

	// The estimates allow for the unused capacity of slices.
	jobBytes      = int64(unsafe.Sizeof(job{})) + 64
	locationBytes = 2 * int64(unsafe.Sizeof(location{}))
)

// origin is what the messages of one removal have in common.
type origin struct {
	log   Log
	vhost string
	queue queue.ID
	cause Cause
	at    time.Time
}

// location says where a removed message can be read.
type location struct {
	ref          queue.Ref
	deadLettered queue.Reason // set for a dead letter that was dropped
	batch        []byte       // the batch at ref.Index, or nil if the message must be read from the log
}

// job is a list of messages that wait to be identified.
type job struct {
	origin
	added     time.Time
	left      atomic.Uint64 // len(messages) until the job is done, and then 0
	forgotten atomic.Bool   // see Record.Forget

	// Record.mu guards these fields. Once started is set, messages does not change.
	started    bool
	messages   []location
	batchBytes int64
}

// backlog is the queue of jobs. Record.mu guards it.
type backlog struct {
	limit int64
	wake  chan struct{} // signals Record.Run

	jobs       []*job // oldest first, including the job in progress
	bytes      int64
	batchBytes int64
	lastBatch  *byte // identifies the newest batch that the last job keeps
}

func (b *backlog) full() bool { return b.bytes+jobBytes+locationBytes > b.limit/2 }

// canKeep reports whether the backlog has memory for a reference to a batch, which may be nil.
func (b *backlog) canKeep(batch []byte) bool {
	return b.batchBytes+b.costOf(batch) <= b.limit/2
}

// costOf returns 0 for the batch of the previous message, because consecutive messages often share a batch.
func (b *backlog) costOf(batch []byte) int64 {
	if unsafe.SliceData(batch) == b.lastBatch {
		return 0
	}
	return int64(cap(batch))
}

// add appends a message. The caller must have checked full and canKeep.
func (b *backlog) add(from *origin, m location) {
	var previous *job
	if len(b.jobs) > 0 {
		previous = b.jobs[len(b.jobs)-1]
	}
	j := previous
	if j == nil || j.started || j.origin != *from {
		j = &job{origin: *from, added: time.Now()}
		b.jobs, b.bytes = append(b.jobs, j), b.bytes+jobBytes
		if previous != nil && b.lastBatch != nil && unsafe.SliceData(m.batch) == b.lastBatch {
			// The batch stays in memory until the new job is done, so that job takes over the charge.
			size := int64(cap(m.batch))
			previous.batchBytes, j.batchBytes = previous.batchBytes-size, size
		}
		wait.Signal(b.wake)
	}
	cost := b.costOf(m.batch)
	j.messages, j.batchBytes = append(j.messages, m), j.batchBytes+cost
	j.left.Add(1)
	b.bytes, b.batchBytes, b.lastBatch = b.bytes+locationBytes, b.batchBytes+cost, unsafe.SliceData(m.batch)
}

// start returns the oldest job, or nil.
func (b *backlog) start() *job {
	if len(b.jobs) == 0 {
		return nil
	}
	b.jobs[0].started = true
	return b.jobs[0]
}

// finish removes the job that start returned.
func (b *backlog) finish() {
	j := b.jobs[0]
	j.left.Store(0)
	b.bytes -= jobBytes + locationBytes*int64(len(j.messages))
	b.batchBytes -= j.batchBytes
	b.jobs[0], b.jobs = nil, b.jobs[1:]
	if len(b.jobs) == 0 {
		b.jobs, b.lastBatch = nil, nil
	}
}
