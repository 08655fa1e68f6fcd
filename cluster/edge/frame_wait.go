package edge

import "time"

// frameWait postpones the waking of a session while a publisher adds the rest of a frame (confirm.Receipt.More). Otherwise the first entry
// would often be sent alone, as a chunk of its own, and the others would wait for its commit. The session's mutex guards the fields.
type frameWait struct {
	expired func() // called without the mutex if the publisher is blocked or has failed; it must call end and wake the session
	timer   *time.Timer
	running bool
}

func (w *frameWait) begin() {
	switch {
	case w.running:
	case w.timer == nil:
		w.timer = time.AfterFunc(maxLinger, w.expired)
	default:
		w.timer.Reset(maxLinger)
	}
	w.running = true
}

func (w *frameWait) end() {
	if w.running {
		w.running = false
		w.timer.Stop()
	}
}
