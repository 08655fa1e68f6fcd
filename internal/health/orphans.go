package health

// Orphan describes a queue that has messages but no declaration, because the meta group has gone back in time. Nodes exchange it as JSON.
type Orphan struct {
	ID       uint64 `json:"id,string"`
	Group    uint64 `json:"group"`
	Messages uint64 `json:"messages"`       // including scheduled messages and pending dead letters
	Copy     bool   `json:"copy,omitempty"` // the group has only the copy of an unfinished move

	// These fields come from the settings that the queue had last. VHost and Name are empty if it never got any.
	VHost              string  `json:"vhost"`
	Name               string  `json:"name"`
	Type               string  `json:"type"`
	MaxPriority        uint8   `json:"max_priority,omitempty"`
	DeadLetterExchange *string `json:"dead_letter_exchange,omitempty"`
	DeadLetterKey      *string `json:"dead_letter_key,omitempty"`
}

// Orphans returns the orphans that the nodes report, each once. It prefers a queue to its copy.
func (c *Cluster) Orphans() (list []Orphan) {
	at := make(map[uint64]int)
	for _, n := range c.Nodes {
		if n.Report == nil {
			continue
		}
		for _, o := range n.Report.Orphans {
			if i, seen := at[o.ID]; !seen {
				at[o.ID], list = len(list), append(list, o)
			} else if list[i].Copy {
				list[i] = o
			}
		}
	}
	return list
}

// MayHideQueue reports whether an orphan is only a copy, and a group without a leader may have the complete queue.
func (c *Cluster) MayHideQueue(o *Orphan) bool {
	return o.Copy && len(c.groupsWhere((*Group).leaderless)) > 0
}
