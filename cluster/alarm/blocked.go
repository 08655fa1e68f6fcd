package alarm

import "github.com/warrenmq/warren/broker/queue"

// Blocked reports whether a publish to these queues must wait, and why. The returned channel is closed when the caller should check again.
// That happens at least once a second, in case a queue has moved to a node without an alarm. While no node has an alarm, Blocked costs one
// atomic load.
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

// blocks returns the alarms that block publishes to a queue. The leader's alarms always count, because it holds the messages
// in memory. The replicas' alarms count only if a majority of replicas have an alarm.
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
