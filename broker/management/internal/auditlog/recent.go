package auditlog

import (
	"bytes"
	"encoding/json"
	"iter"
	"sync"
)

// recentEvents holds this node's latest audit events as JSON, in one contiguous buffer. It never overwrites an event, so a reader needs
// neither a copy nor the lock. Dropped events are freed when append moves the buffer.
type recentEvents struct {
	mu      sync.Mutex
	text    []byte  // each event ends in a line feed
	times   []int64 // the At of each event
	dropped int64
}

// storedEvent is an event in recentEvents. Its number stays the same while the node runs.
type storedEvent struct {
	at, number int64
	text       []byte // must not be changed
}

func (l *recentEvents) add(line AuditLine) {
	text, _ := json.Marshal(&line) // cannot fail for this type
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text, l.times = append(append(l.text, text...), '\n'), append(l.times, line.At)
	if len(l.times) > MaxEvents {
		l.text, l.times = l.text[bytes.IndexByte(l.text, '\n')+1:], l.times[1:]
		l.dropped++
	}
}

// events visits the events, oldest first.
func (l *recentEvents) events() iter.Seq[storedEvent] {
	return func(yield func(storedEvent) bool) {
		l.mu.Lock()
		text, times, first := l.text, l.times, l.dropped
		l.mu.Unlock()
		for i, at := range times {
			end := bytes.IndexByte(text, '\n')
			if !yield(storedEvent{at, first + int64(i), text[:end:end]}) {
				return
			}
			text = text[end+1:]
		}
	}
}

func (l *recentEvents) all() (list [][]byte) {
	for e := range l.events() {
		list = append(list, e.text)
	}
	return list
}

func (e *storedEvent) decode() (line AuditLine) {
	if err := json.Unmarshal(e.text, &line); err != nil {
		panic("auditlog: cannot decode a stored event: " + err.Error())
	}
	return line
}
