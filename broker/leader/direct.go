package leader

import (
	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xmaps"
)

// A direct consumer is a stream consumer whose edge reads the messages from a replica (Consumer.Direct). It subscribes without credit, so
// the engine counts it like any consumer but sends it no messages. Direct consumers require level 4.
//
// The edge also searches for a starting timestamp, because that search may read a file.

// StreamStatus tells an edge how far a stream can be read. The edge gets one before Subscribed, one after Resume, and one for each change.
// All direct consumers of the stream on that edge share it.
type StreamStatus struct {
	Queue  queue.ID
	Next   uint64 // the sequence number after the last committed message
	Paused bool
	// CommitIndex identifies a committed entry of the leader's term, at or after the last message. It is 0 if it is unknown.
	CommitIndex uint64
}

// Progress reports a direct consumer's position, and counts its deliveries and acks since the last report. It is used only for statistics.
//
// An edge reports at once after a quiet interval, and then every 0.5 s. A busy consumer's lag can include the messages of that time.
type Progress struct {
	Sub, Next        uint64
	Delivered, Acked int
}

func (StreamStatus) event() {}
func (Progress) request()   {}

// StreamOpener converts the entries of the stream protocol for consumers of other protocols.
type StreamOpener = streamentry.Opener

// OpenerBytes returns the memory that a StreamOpener needs for an entry whose body has the given size.
func OpenerBytes(e *queue.StreamEntry, bodyBytes int) int {
	if size := streamentry.DecompressedSize(e); size > 0 {
		return size + bodyBytes
	}
	return 0
}

// directConsumers tracks which edges have direct consumers of one stream.
type directConsumers struct {
	edges map[*attachment]int // the number of active direct consumers on each edge
	sent  StreamStatus        // the last status that was sent to all those edges
}

// add counts s if it is an active direct consumer, and sends the stream's status to its edge.
func (d *directConsumers) add(s *sub) {
	if !s.Direct || !s.Active {
		return
	}
	if len(d.edges) == 0 {
		d.sent = s.q.streamStatus()
	}
	s.notified = true
	xmaps.Add(&d.edges, s.at, 1)
	s.at.out.Send(s.q.streamStatus())
}

func (d *directConsumers) remove(s *sub) {
	if !s.notified {
		return
	}
	s.notified = false
	xmaps.Add(&d.edges, s.at, -1)
}

// notify sends the stream's status if it has changed. It does not wait for a takeover, because committed messages are always safe to read.
func (d *directConsumers) notify(q *queueRuntime) {
	if len(d.edges) == 0 || (d.sent.Next == q.msgs.Next() && d.sent.Paused == q.settings.Paused) {
		return
	}
	d.sent = q.streamStatus()
	for at := range d.edges {
		if at.attached {
			at.out.Send(d.sent)
		}
	}
}

func (q *queueRuntime) streamStatus() StreamStatus {
	return StreamStatus{Queue: q.id, Next: q.msgs.Next(), Paused: q.settings.Paused, CommitIndex: q.e.log.CommitIndex(q.e.cfg.Term)}
}

// progress updates the statistics of a direct consumer.
func (at *attachment) progress(r Progress) {
	s := at.subs[r.Sub]
	if s == nil || !s.Direct {
		return
	}
	s.SetPosition(r.Next)
	event := stats.Deliver
	if s.NoAck {
		event = stats.DeliverNoAck
	}
	s.q.Count(event, r.Delivered)
	s.q.Count(stats.Ack, r.Acked)
}

// dependsOnEnd reports whether s can be resolved only by a leader that knows all confirmed messages.
func (s Start) dependsOnEnd() bool { return s.From != FromFirst && s.From != FromSeq }

// subscribeAfterCommit adds a direct consumer whose start depends on the end of the stream. It first commits an empty entry, which shows
// that this node still leads. The Raft lease does not show that: the winner of a forced election confirms messages before the old lease ends.
func (e *Engine) subscribeAfterCommit(at *attachment, r Subscribe) {
	xmaps.Put(&at.starting, r.Sub, true)
	e.log.Propose(queue.EncodeCommands(), func(_ []queue.Result, err error) {
		e.loop.Post(func() {
			wanted := at.starting[r.Sub] && at.attached
			delete(at.starting, r.Sub)
			switch {
			case !wanted:
			case err != nil:
				at.out.Send(Subscribed{Sub: r.Sub, Err: ErrUnavailable})
			default:
				e.respondToSubscribe(at, r)
			}
		})
	})
}

func (e *Engine) respondToSubscribe(at *attachment, r Subscribe) {
	s, err := e.subscribe(at, r)
	if err != nil {
		at.out.Send(Subscribed{Sub: r.Sub, Err: err})
		return
	}
	at.out.Send(Subscribed{Sub: r.Sub, Active: !s.Standby(), Next: s.Position()})
}
