package management

import (
	"net/http"

	"github.com/warrenmq/warren/broker/topology"
)

// Remains describes the surviving replicas of a queue group that has lost its majority.
type Remains struct {
	Group   uint64   `json:"group"`
	Queues  int      `json:"queues"`
	Missing []string `json:"missing"`                        // nodes that have replicas and do not run, or cannot open theirs
	Heir    string   `json:"heir" renamed:"recovery_source"` // the recovery source: the surviving replica with the longest log; "" if none survives

	Corrupt           []string `json:"corrupt,omitempty"`            // the missing nodes that are running, but whose replica is corrupt
	UnreadableEntries uint64   `json:"unreadable_entries,omitempty"` // erased from the end of the recovery source's log
	EmptiedQueues     []string `json:"emptied_queues,omitempty"`     // the first of the queues that lose all messages
}

// emptiedQueuesMax bounds Remains.EmptiedQueues.
const emptiedQueuesMax = 100

func (s *Server) count(r *Remains) {
	s.cfg.Definitions.View(func(t *topology.Topology) {
		r.Queues = t.CountIn(r.Group)
		if r.Heir != "" {
			return
		}
		for _, q := range t.QueuesIn(r.Group) {
			if len(r.EmptiedQueues) == emptiedQueuesMax {
				break
			}
			r.EmptiedQueues = append(r.EmptiedQueues, "'"+q.Name+"' in vhost '"+q.VHost+"'")
		}
	})
}

func (s *Server) listLost(w http.ResponseWriter, r *http.Request, _ params) {
	list, err := s.cfg.Replicas.Lost(r.Context())
	if err != nil {
		unavailable(w, err)
		return
	}
	for i := range list {
		s.count(&list[i])
	}
	replyList(w, r, append([]Remains{}, list...))
}

func (s *Server) recoverGroup(w http.ResponseWriter, r *http.Request, p params) {
	id, ok := s.groupNamed(w, p)
	if !ok {
		return
	}
	left, err := s.cfg.Replicas.Recover(r.Context(), id)
	if err != nil {
		unavailable(w, err)
		return
	}
	s.count(&left)
	s.audit(r, "group.recover", "group", id, "queues", left.Queues, "with", left.Heir, "without", left.Missing)
	reply(w, http.StatusOK, left)
}
