package streamtrack

// shares divides a limit among virtual hosts. Each one can fill three quarters of the room that the others leave, so no single virtual
// host can lock out the rest. The zero value is empty.
type shares struct {
	total   int
	byVHost map[string]int
}

// take counts one item, unless the virtual host has its share of the limit.
func (s *shares) take(vhost string, limit int) bool {
	if s.byVHost[vhost] >= 3*(limit-s.total) {
		return false
	}
	if s.byVHost == nil {
		s.byVHost = make(map[string]int)
	}
	s.byVHost[vhost]++
	s.total++
	return true
}

func (s *shares) release(vhost string) {
	s.total--
	s.byVHost[vhost]--
	if s.byVHost[vhost] == 0 {
		delete(s.byVHost, vhost)
	}
}
