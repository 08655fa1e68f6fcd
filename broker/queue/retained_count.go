package queue

// Count returns the number of a virtual host's retained messages.
func (s *RetainedStore) Count(vhost string) uint64 {
	if i, found := s.find(vhost); found {
		return s.vhosts[i].messages
	}
	return 0
}
