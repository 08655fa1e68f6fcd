package removal

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// Run pauses after each message and for each byte that it reads, so it identifies at most 50,000 messages or 64 MiB per second.
	pausePerMessage = 20 * time.Microsecond
	pausePerMiB     = time.Second / 64
	minPause        = 10 * time.Millisecond // shorter pauses are added up

	// maxJobBytes limits the reads for one removal, so that a purge of large messages does not delay other queues.
	maxJobBytes = 64 << 20
	// maxJobWait is how long a job may wait. If Run is further behind, it skips jobs to catch up.
	maxJobWait = 10 * time.Second

	forgetInterval = time.Minute
)

// Run identifies removed messages until ctx ends. It also forgets the virtual hosts for which exists returns false.
//
// Nothing keeps a removed message in its log, so the record never delays compaction. A message that is already gone counts as a gap.
func (r *Record) Run(ctx context.Context, exists func(vhost string) bool) error {
	forget := time.Tick(forgetInterval)
	var pause time.Duration
	for ctx.Err() == nil {
		select {
		case <-forget:
			r.forgetDeleted(exists)
		default:
		}
		r.mu.Lock()
		j := r.backlog.start()
		r.mu.Unlock()
		if j != nil {
			r.work(ctx, j, &pause)
			continue
		}
		select {
		case <-ctx.Done():
		case <-r.backlog.wake:
		case <-forget:
			r.forgetDeleted(exists)
		}
	}
	return nil
}

// work identifies the messages of a job and finishes the job. It adds to the pause that Run still owes.
func (r *Record) work(ctx context.Context, j *job, pause *time.Duration) {
	missed, total, late := uint64(len(j.messages)), 0, time.Since(j.added) > maxJobWait
	for _, m := range j.messages {
		if late || total > maxJobBytes || j.forgotten.Load() || ctx.Err() != nil {
			break
		}
		bytes, ok := r.identify(&j.origin, m)
		if ok {
			missed--
		}
		total += bytes
		*pause += pausePerMessage + time.Duration(bytes)*pausePerMiB>>20
		if *pause >= minPause {
			wait.Sleep(ctx, *pause)
			*pause = 0
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !j.forgotten.Load() {
		r.addGap(j.vhost, j.at, &j.cause, missed)
	}
	r.backlog.finish()
}

// failedReadBytes is the assumed cost of a read that fails, which may have loaded a compacted log entry.
const failedReadBytes = 64 << 10

// identify reads a message and records it. It returns the bytes that it read from the log, and false if the message is no longer readable.
func (r *Record) identify(from *origin, at location) (bytes int, ok bool) {
	m, bytes, err := at.read(from.log)
	if err != nil {
		return failedReadBytes, false
	}
	cause := from.cause
	if cause.Outcome != "" {
		cause.Reason = at.deadLettered.String()
	}
	r.add(from.vhost, from.at, messageKey(from.queue, at.ref), &cause, &m)
	return bytes, true
}

func (l *location) read(log Log) (m queue.Message, bytes int, err error) {
	if l.batch != nil {
		m, err = queue.ReadMessage(l.batch, l.ref.Ordinal)
		return m, 0, err
	}
	m, fromDisk, err := log.Message(l.ref)
	if fromDisk {
		return m, max(m.EntrySize(), m.PayloadSize()), err
	}
	return m, m.PayloadSize(), err // a cached entry may have been read ahead for this job
}

// messageKey returns a hash that identifies one queue's copy of a message. It is never 0.
func messageKey(q queue.ID, ref queue.Ref) uint64 {
	const odd = 0x9e3779b97f4a7c15
	return ((uint64(q)*odd+ref.Index)*odd+uint64(ref.Ordinal))*odd | 1<<63
}

// The rate at which one shard identifies messages. Removals beyond it become a Gap.
const (
	burstMessages     = 10_000
	messagesPerSecond = 2_000

	messageInterval = time.Second / messagesPerSecond
)

// allowance is a token bucket of messages. The zero value is full.
type allowance struct {
	used uint64
	at   int64 // when used was last reduced, in Unix nanoseconds
}

// take allows up to n messages, and returns their number.
func (a *allowance) take(at time.Time, n uint64) uint64 {
	now := at.UnixNano()
	earned := (now - a.at) / int64(messageInterval)
	switch {
	case earned > 0:
		a.used -= min(a.used, uint64(earned))
		a.at += earned * int64(messageInterval)
	case earned < -burstMessages: // the clock was set back
		a.at = now
	}
	n = min(n, burstMessages-a.used)
	a.used += n
	return n
}
