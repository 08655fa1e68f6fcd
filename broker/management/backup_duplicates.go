package management

import (
	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/internal/duplicate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
)

// sectionName identifies a queue's section in a backup.
type sectionName struct {
	vhost, name string
	hidden      bool
}

// duplicateMarker writes unreplicated messages. It flags or marks each one that the new primary may already have, or may have delivered.
type duplicateMarker struct {
	write    func(backup.Record) error
	overlaps map[sectionName]standby.Overlap // a queue that is missing has no position, so any of its messages may have been copied

	kind    backup.Kind // of the current section
	overlap standby.Overlap
}

func newDuplicateMarker(write func(backup.Record) error, c Capture, queues []*topology.Queue) *duplicateMarker {
	d := &duplicateMarker{write: write, overlaps: make(map[sectionName]standby.Overlap)}
	if c, known := c.(standby.OriginCapture); known {
		for _, q := range queues {
			name := sectionName{q.VHost, q.Name, q.Hidden()}
			if name.hidden {
				name.name = q.Delays + q.Keeps
			}
			d.overlaps[name] = c.Overlap(uint64(q.ID))
		}
	}
	return d
}

func (d *duplicateMarker) begin(q *backup.Queue) error {
	overlap, known := d.overlaps[sectionName{q.VHost, q.Name, q.Kind.Hidden()}]
	if !known {
		overlap = standby.FullOverlap()
	}
	d.kind, d.overlap = q.Kind, overlap
	return d.write(q)
}

func (d *duplicateMarker) add(m *backup.Message) error {
	if d.kind == backup.KindQueue && m.State == backup.Queued {
		m.Delivered = true // a restore sets the flag too, but not if the new primary runs release 0.4.0
		return d.write(m)
	}
	if !d.mayRepeat(m) {
		return d.write(m)
	}
	one := *m
	for _, part := range duplicate.Split(m.Message) {
		if one.Message = part; d.mayRepeat(&one) {
			one.Message = duplicate.Mark(part)
		}
		if err := d.write(&one); err != nil {
			return err
		}
		one.Seq++
	}
	return nil
}

// mayRepeat is false only for a message that a client has published straight to its present place, beyond what was copied.
func (d *duplicateMarker) mayRepeat(m *backup.Message) bool {
	switch {
	case m.State == backup.DeadLettered, m.Died, m.Hops > 0: // it may have been copied in its earlier place
		return true
	case m.State == backup.Scheduled:
		return d.overlap.Scheduled
	}
	_, wasScheduled := m.Extensions.Get(queue.ExtensionSchedule)
	return wasScheduled || m.Seq < d.overlap.Below
}
