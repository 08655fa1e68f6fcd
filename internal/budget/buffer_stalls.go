package budget

import "time"

// While any buffer is waiting, the budget checks once per second for stalled clients. A client holding memory must send 1/progressShare of
// its buffer's size within the timeout. The timeout runs only while the node is waiting for that client's data.
const (
	checkInterval = time.Second
	progressShare = 16

	partialTimeout     = 10 * time.Second // for a client with a partial message
	transactionTimeout = 30 * time.Second // for a finisher that has only open transactions

	// turnChecks is the length of a finisher's turn, in checks. The turn lasts longer if the total overdraft exceeds smallOverdraft.
	turnChecks = 2
)

// SetReading records whether the node is waiting for data from the client. It does nothing on a nil Buffer.
func (f *Buffer) SetReading(reading bool) {
	if f != nil {
		f.reading.Store(reading)
	}
}

// Progress records that n more bytes of a message or a transaction have arrived. It does nothing on a nil Buffer.
func (f *Buffer) Progress(n int64) {
	if f != nil {
		f.progress.Add(n)
	}
}

func (f *Buffer) resetProgress() {
	f.progress.Store(0)
	f.slowChecks = 0
}

func (b *Budget) scheduleCheck() {
	if !b.buffers.checking {
		b.buffers.checking = true
		time.AfterFunc(checkInterval, b.checkBuffers)
	}
}

// checkBuffers prevents a slow client from starving the waiting buffers.
func (b *Budget) checkBuffers() {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &b.buffers
	s.checking = false
	s.checks++
	s.checksSincePeak++
	b.passTurn()
	waiting := map[*vhost]bool{}
	for e := s.waiting.Front(); e != nil; e = e.Next() {
		if f := e.Value.(*Buffer); f.need.Blocked == 0 {
			waiting[f.receiving.vhost] = true
		}
	}
	for f := range s.open {
		blocksTurn := f == s.finisher && len(waiting) > 0
		switch {
		case f == s.interrupted.finisher: // skip the stall checks until this buffer's turn resumes
		case blocksTurn && s.overlaps():
			s.checksSincePeak = 0
			go f.stalled()
		case f.need.Partial > 0 && (blocksTurn || waiting[f.receiving.vhost]):
			f.checkProgress(f.need.Partial, partialTimeout)
		case f.transactions.overdraft > 0 && f.need.Blocked == 0 && blocksTurn:
			f.checkProgress(f.need.Transactions, transactionTimeout)
		default:
			f.resetProgress()
		}
	}
	b.lendTurn()
	if s.waiting.Len() > 0 {
		b.scheduleCheck()
	}
}

// smallOverdraft returns the limit for the combined overdraft of former finishers.
func (b *Budget) smallOverdraft() int64 {
	if b.buffers.limit > 0 {
		return min(b.limit/8, b.buffers.limit/4)
	}
	return b.limit / 8
}

func (f *Buffer) checkProgress(size int64, timeout time.Duration) {
	switch {
	case f.progress.Load() >= size/progressShare:
		f.resetProgress()
	case f.reading.Load():
		f.slowChecks++
		if f.slowChecks >= int(timeout/checkInterval) {
			f.resetProgress()
			go f.stalled()
		}
	}
}
