package management

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

// Remains describes the surviving replicas of a queue group that has lost its majority.
type Remains struct {
	Group   uint64   `json:"group"`
	Queues  int      `json:"queues"`
	Missing []string `json:"missing"`                        // nodes that are down or cannot open their replica
	Heir    string   `json:"heir" renamed:"recovery_source"` // node with the longest surviving log, from which the group is recovered; "" if no replica survives

	Corrupt           []string `json:"corrupt,omitempty"`            // nodes in Missing that are running but have a corrupt replica
	UnreadableEntries uint64   `json:"unreadable_entries,omitempty"` // number of unreadable entries erased from the end of the recovery source's log
	EmptiedQueues     []string `json:"emptied_queues,omitempty"`     // queues that lose all their messages in the recovery; at most emptiedQueuesMax are listed

	LostSegments uint64 `json:"lost_segments,omitempty"`         // stream segment files of which no running node has an intact copy
	LostMessages uint64 `json:"lost_segment_messages,omitempty"` // messages in those files

	StoresRetained bool `json:"stores_retained_messages,omitempty"` // the group stores all retained MQTT messages of the cluster
}

// emptiedQueuesMax bounds Remains.EmptiedQueues.
const emptiedQueuesMax = 100

// addContents fills in the fields that describe the group's queues and retained messages. It counts all queues, but names only those in
// virtual hosts that the caller may access.
func (s *groupAPI) addContents(ctx context.Context, r *Remains) {
	visible := s.defs.Visible(ctx, nil)
	if s.mqtt != nil {
		s.mqtt.Read(func(state *mqttstate.State) { r.StoresRetained = state.RetainedGroup() == r.Group })
	}
	s.defs.View(func(t *topology.Topology) {
		r.Queues = t.CountIn(r.Group)
		if r.Heir != "" {
			return
		}
		for _, q := range t.QueuesIn(r.Group) {
			if len(r.EmptiedQueues) == emptiedQueuesMax {
				break
			}
			if slices.Contains(visible, q.VHost) {
				r.EmptiedQueues = append(r.EmptiedQueues, "'"+q.Name+"' in vhost '"+q.VHost+"'")
			}
		}
	})
}

func (s *groupAPI) listLost(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	list, err := s.replicas.Lost(r.Context())
	if err != nil {
		return api.Unavailable(err)
	}
	for i := range list {
		s.addContents(r.Context(), &list[i])
	}
	return api.ReplyList(w, r, append([]Remains{}, list...))
}

func (s *groupAPI) recoverGroup(w http.ResponseWriter, r *http.Request, p api.Params) error {
	body, err := api.Body(r)
	if err != nil {
		return err
	}
	if _, valid := body.OptionalString("recovery_source"); !valid {
		return api.BadRequest(body.NotString("recovery_source"))
	}
	id, err := s.groupNamed(p)
	if err != nil { // a removed group can be recovered from a replica that has gone back in time
		lost, failed := s.replicas.Lost(r.Context())
		if failed != nil {
			return api.Unavailable(failed)
		}
		i := slices.IndexFunc(lost, func(g Remains) bool { return strconv.FormatUint(g.Group, 10) == p["group"] })
		if i < 0 {
			return err
		}
		id = lost[i].Group
	}
	left, err := s.replicas.Recover(dryrun.ExpectSource(r.Context(), body["recovery_source"]), id)
	if err != nil {
		return api.Unavailable(err)
	}
	s.addContents(r.Context(), &left)
	s.audit.Record(r, "group.recover", "group", id, "queues", left.Queues, "with", left.Heir, "without", left.Missing)
	return api.Reply(w, left)
}
