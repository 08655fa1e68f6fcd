package budget

// turn is one buffer's permission to overdraw the budget. The zero value means that no buffer has it.
type turn struct {
	finisher *Buffer
	checks   int // checks since the turn began

	// These fields detect a client that never repays its overdraft because its messages or transactions overlap.
	peak            int64 // the largest size of the finisher's transactions during the turn
	releasedBytes   int64 // bytes that the finisher has released since that peak
	checksSincePeak int
}

// record notes a change of the finisher's need.
func (t *turn) record(before, now Need) {
	t.releasedBytes += max(before.total()-now.total(), 0)
	if now.Transactions > t.peak {
		t.peak, t.releasedBytes, t.checksSincePeak = now.Transactions, 0, 0
	}
}

// overlaps reports whether the finisher keeps starting new work instead of repaying its overdraft. Two signs are required: its transactions
// have not exceeded their peak for transactionTimeout, and it has since released over twice as much as it now holds.
func (t *turn) overlaps() bool {
	return t.checksSincePeak >= int(transactionTimeout/checkInterval) && t.releasedBytes > 2*t.finisher.need.total()
}

func (n Need) total() int64 { return n.Partial + n.Transactions + n.Blocked }

func (f *Buffer) overdraft() int64 { return f.receiving.overdraft + f.transactions.overdraft }

// passTurn starts the next turn if the current overdraft is repaid, or if the current turn is long and the total overdraft is small.
func (b *Budget) passTurn() {
	s := &b.buffers
	if f := s.interrupted.finisher; f != nil && f.overdraft() == 0 {
		s.interrupted = turn{}
	}
	if s.finisher != nil && (s.finisher.overdraft() == 0 || (s.checks >= turnChecks && s.overdraft <= b.smallOverdraft())) {
		s.turn = turn{}
	}
	if s.finisher != nil {
		return
	}
	if resumed := s.interrupted; resumed.finisher != nil {
		s.interrupted = turn{}
		b.startTurn(resumed)
	} else if f := s.nextFinisher(); f != nil {
		b.startTurn(turn{finisher: f})
	}
}

// lendTurn interrupts a long turn so that one buffer of another virtual host can finish. The current finisher may be waiting for something
// that should delay only its own virtual host, such as a quota. The two overdrafts add up, so lendTurn does nothing if the existing
// overdraft is large.
func (b *Budget) lendTurn() {
	s := &b.buffers
	if s.finisher == nil || s.interrupted.finisher != nil || s.checks < turnChecks || s.overdraft > 2*b.smallOverdraft() {
		return
	}
	if f := s.nextFinisher(); f != nil && f.receiving.vhost != s.finisherVHost {
		s.interrupted = s.turn
		b.startTurn(turn{finisher: f})
	}
}

// startTurn makes t the current turn, and grants the request of its finisher.
func (b *Budget) startTurn(t turn) {
	f := t.finisher
	b.buffers.turn, b.buffers.finisherVHost = t, f.receiving.vhost
	if f.request == nil || f.need.Blocked > 0 {
		return
	}
	a := &f.receiving
	if f.request.account == f.transactions.Account {
		a = &f.transactions
	}
	a.overdraw(f.request.bytes)
	b.finish(f.request, nil)
	b.grantWaiting()
}

// nextFinisher returns the buffer that has waited longest, or nil. It prefers the virtual hosts that did not have the last turn.
func (s *buffers) nextFinisher() (oldest *Buffer) {
	for e := s.waiting.Front(); e != nil; e = e.Next() {
		switch f := e.Value.(*Buffer); {
		case f.need.Blocked > 0:
		case f.receiving.vhost != s.finisherVHost:
			return f
		case oldest == nil:
			oldest = f
		}
	}
	return oldest
}
