package leader

import "github.com/warrenmq/warren/broker/queue"

// subscribeAfterCommit adds a direct consumer whose start depends on the end of the stream. It first commits an empty entry, which shows
// that this node still leads. The Raft lease does not show that: the winner of a forced election confirms messages before the old lease ends.
func (e *Engine) subscribeAfterCommit(at *attachment, r Subscribe) {
	if at.starting == nil {
		at.starting = make(map[uint64]bool)
	}
	at.starting[r.Sub] = true
	e.cfg.Log.Propose(queue.EncodeCommands(), func(_ []queue.Result, err error) {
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
