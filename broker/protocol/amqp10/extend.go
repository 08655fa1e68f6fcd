package amqp10

import "slices"

// extendTimeouts handles the non-terminal state "received". It extends the consumer timeout of each link that has an unsettled delivery
// in the range. Unknown delivery IDs need no response: if a delivery has timed out, the client was sent "released" or a detach.
func (s *session) extendTimeouts(first, last uint32) {
	for _, l := range s.linksOf(first, last) {
		k, ok := l.sender.(*consumer)
		if !ok || l.detached {
			continue
		}
		// The state is legal without any intent to extend, so a refusal must not detach the link.
		err := k.core.Extend()
		if err != nil && !k.warnedOfExtension {
			k.warnedOfExtension = true
			s.c.client.Logger().Warn("'received' disposition has no effect", "link", l.name, "error", err)
		}
	}
}

// linksOf returns the links of the unsettled deliveries in a range. Its cost is bounded by the number of unsettled deliveries.
func (s *session) linksOf(first, last uint32) (links []*link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first == last {
		if l := s.unsettled.Owner(s.unwrap(first)); l != nil {
			links = append(links, l)
		}
		return links
	}
	for e := range s.unsettled.All() {
		if uint32(e.Tag)-first <= last-first && !slices.Contains(links, e.Owner) {
			links = append(links, e.Owner)
		}
	}
	return links
}
