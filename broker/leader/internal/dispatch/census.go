package dispatch

// census counts a queue's consumers by their state.
type census struct {
	active    int
	exclusive int // active and exclusive
	receiving int // active, and not a standby
	acking    int // receiving, and not no-ack
}

// add counts c if n is 1, and stops counting it if n is -1. The state of c must be the same for both calls.
func (s *census) add(c *Consumer, n int) {
	if !c.Active {
		return
	}
	s.active += n
	if c.Exclusive {
		s.exclusive += n
	}
	if !c.standby {
		s.receiving += n
		if !c.NoAck {
			s.acking += n
		}
	}
}
