package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/stats"
)

// These methods implement the Host interfaces through which packages tracker, dispatch and dlx call the engine. See also mark.go.

func (q *queueRuntime) Schedule()                  { q.e.dirty[q.id] = struct{}{} }
func (q *queueRuntime) ScheduleIn(d time.Duration) { q.ScheduleBy(time.Now().Add(d)) }
func (q *queueRuntime) ScheduleBy(at time.Time)    { q.e.loop.By(&q.timer, at) }
func (q *queueRuntime) Serving() bool              { return q.e.serving && q.arriving == 0 }
func (q *queueRuntime) Removed() bool              { return q.e.queues[q.id] != q }

func (q *queueRuntime) MayDeliver() bool {
	if q.e.resigning || q.suspended() || q.msgs.Mark.Lowering() {
		return false
	}
	return q.checkLease()
}

func (q *queueRuntime) UnackedChanged() {
	if q.msgs.ReportsUnacked() && q.arriving == 0 {
		q.e.control.toReport[q.id] = struct{}{}
	}
}

func (q *queueRuntime) Count(event stats.Event, n int) {
	if q.events == nil {
		q.events = new(stats.Tally)
	}
	q.events[event] += uint64(n)
	q.StatsChanged()
}

func (q *queueRuntime) StatsChanged() {
	if !q.statsDirty {
		q.statsDirty = true
		q.e.stats.lengths.changed(q.id)
	}
}

func (q *queueRuntime) CountRead() {
	q.Count(stats.DiskRead, 1)
	if vhosts := q.e.cfg.VHosts; vhosts != nil && q.settings.VHost != "" {
		vhosts.Of(q.settings.VHost).Disk.Reads.Add(1)
	}
}

// ErrAwaitsRepair means that a message is corrupt and the log is trying to repair it. Log.Message returns this error wrapped. Other
// messages remain readable.
var ErrAwaitsRepair = store.ErrAwaitsRepair

// Unreadable handles a failed read of a consumer's next message. The message is never skipped, because another replica may have an intact
// copy, so this queue waits.
func (q *queueRuntime) Unreadable(seq uint64, err error) {
	if isFetching(err) {
		q.ScheduleIn(fetchRetry)
		return
	}
	q.e.store.Report(err, "queue", q.id, "seq", seq)
	q.ScheduleIn(store.ReadRetry)
}
