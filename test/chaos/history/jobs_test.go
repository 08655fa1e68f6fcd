package history

import (
	"slices"
	"testing"
	"time"
)

// jobScript writes the history of one job queue. Each event is a millisecond after the previous one.
type jobScript struct{ events []Event }

func (s *jobScript) add(e Event) Event {
	e.Queue, e.At = "jobs", time.Duration(len(s.events)+1)*time.Millisecond
	s.events = append(s.events, e)
	return e
}

// publish returns the number of a new job. The argument after is a result of ack, or 0.
func (s *jobScript) publish(id, key string, after int64, outcome Outcome) int {
	began := s.add(Event{Type: Note})
	return s.add(Event{Type: JobPublish, Client: id, Key: key, Seq: len(s.events), Since: began.At, Attempt: after, Outcome: outcome}).Seq
}

func (s *jobScript) send(id string) int    { return s.publish(id, "key", 0, OK) }
func (s *jobScript) deliver(seq int) Event { return s.add(Event{Type: JobDeliver, Seq: seq}) }
func (s *jobScript) work(seq int) int64    { return s.ack(s.deliver(seq)) }

func (s *jobScript) ack(delivery Event) int64 {
	return s.add(Event{Type: JobAck, Seq: delivery.Seq, Since: delivery.At, Attempt: int64(len(s.events))}).Attempt
}

// quietJobWaits delivers the only job of a key after the given number of another key's jobs.
func quietJobWaits(turns int, cluster Type) func(*jobScript) {
	return func(s *jobScript) {
		var backlog []int
		for i := range turns {
			backlog = append(backlog, s.send(string(rune('a'+i))))
		}
		quiet := s.publish("quiet", "quiet", 0, OK)
		s.add(Event{Type: cluster})
		for _, seq := range append(backlog, quiet) {
			s.work(seq)
		}
	}
}

var jobCases = []struct {
	name   string
	want   []Kind
	script func(*jobScript)
}{
	{"a chain", nil, func(s *jobScript) { s.work(s.publish("a", "key", s.work(s.send("a")), OK)) }},
	{"a broken chain", []Kind{Lost}, func(s *jobScript) { s.publish("a", "key", s.work(s.send("a")), OK) }},
	{"a broken chain that a later publish restarts", []Kind{Lost}, func(s *jobScript) {
		s.publish("a", "key", s.work(s.send("a")), OK)
		s.work(s.send("a"))
	}},
	{"an unconfirmed successor", nil, func(s *jobScript) { s.publish("a", "key", s.work(s.send("a")), Unknown) }},
	{"an evicted worker's successor is dropped", nil, func(s *jobScript) {
		first := s.send("a")
		s.publish("a", "key", s.work(first), OK)
		s.work(first)
	}},
	{"a drop while an acknowledgement may be in flight", nil, func(s *jobScript) {
		s.work(s.send("a"))
		s.send("a")
	}},
	{"an ID that stays taken", []Kind{Lost, Lost}, func(s *jobScript) {
		s.work(s.send("a"))
		s.publish("a", "key", s.work(s.send("a")), OK)
		s.send("a")
	}},
	{"two jobs with one ID", []Kind{StoredTwice}, func(s *jobScript) {
		first, second := s.send("a"), s.send("a")
		s.work(first)
		s.work(second)
	}},
	{"two deliveries at once", []Kind{TooManyUnacked}, func(s *jobScript) {
		held := s.deliver(s.send("a"))
		s.work(s.publish("b", "other", 0, OK))
		s.ack(held)
	}},
	{"a delivery beside that of an evicted worker", nil, func(s *jobScript) {
		held := s.deliver(s.send("a"))
		s.work(s.publish("b", "other", 0, OK))
		s.ack(held)
		s.work(held.Seq)
	}},
	{"a job overtakes one of its key", []Kind{KeyReordered}, func(s *jobScript) {
		first, second := s.send("a"), s.send("b")
		s.work(second)
		s.work(first)
	}},
	{"a short wait", nil, quietJobWaits(fairTurns, Note)},
	{"a wait behind the backlog", []Kind{KeyStarved}, quietJobWaits(fairTurns+1, Note)},
	{"a wait during a fault", nil, quietJobWaits(fairTurns+1, Fault)},
	{"a job that was never published", []Kind{Unexpected}, func(s *jobScript) { s.work(99) }},
	{"no delivery", []Kind{Incomplete}, func(*jobScript) {}},
}

func TestCheckerHandlesJobQueues(t *testing.T) {
	for _, c := range jobCases {
		s := &jobScript{}
		s.add(Event{Type: Recovered})
		s.add(Event{Type: JobQueue, Count: 1})
		c.script(s)
		s.add(Event{Type: JobAudit, Counts: &Counts{}})
		s.add(Event{Type: End})
		found := Check(s.events)
		if !slices.EqualFunc(found, c.want, func(v Violation, kind Kind) bool { return v.Kind == kind }) {
			t.Errorf("%s: found %v, want %v", c.name, found, c.want)
		}
	}
}
