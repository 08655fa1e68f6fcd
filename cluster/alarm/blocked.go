package alarm

import "github.com/warrenmq/warren/broker/queue"

// Blocked reports whether a publish to the given queues must wait, and gives the reason. The caller should check again when the returned
// channel is closed. That happens at least once a second, since a publish is also unblocked if its queue moves to a node without an alarm.
// If no node has an alarm, Blocked costs one atomic load.
func (a *Alarms) Blocked(to []queue.ID) (reason string, changed <-chan struct{}, blocked bool) {
	s := a.alarmed.Load()
	if s == nil {
		return "", nil, false
	}
	var why Kind
	for _, id := range to {
		if leader, replicas, ok := a.cfg.Locate(id); ok {
			why |= s.blocks(leader, replicas)
		}
	}
	if why == None {
		return "", nil, false
	}
	return why.Reason(), s.changed, true
}

// blocks returns the alarms that block publishes to a queue. Alarms on the leader always count, because the leader holds the messages in
// memory. Alarms on other replicas count only if a majority of all replicas have an alarm.
func (s *alarmedNodes) blocks(leader string, replicas []string) Kind {
	why := s.nodes[leader]
	lacking, kinds := 0, None
	for _, id := range replicas {
		if k := s.nodes[id]; k != None {
			lacking++
			kinds |= k
		}
	}
	if 2*lacking > len(replicas) {
		why |= kinds
	}
	return why
}
