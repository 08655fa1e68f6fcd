package messages

import (
	"cmp"
	"net/http"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// death is the reason and the source queue of a message's latest dead-lettering.
type death struct {
	Reason string `json:"reason"`
	Queue  string `json:"queue"`
}

// latestDeath returns the first entry of x-death. Like a requeue, it ignores a header that the broker did not write.
func latestDeath(m *queue.Message) (d death, died bool) {
	if !m.Died {
		return d, false
	}
	view, err := wire.ViewProperties(m.Properties)
	if err != nil {
		return d, false // unreachable: properties are validated on publish
	}
	header, _ := view.Header("x-death")
	entries, _ := header.([]any)
	if len(entries) == 0 {
		return d, false
	}
	entry, died := entries[0].(wire.Table)
	d.Reason, _ = entry["reason"].(string)
	d.Queue, _ = entry["queue"].(string)
	return d, died
}

// countStep is the number of messages that one request for dead-letter groups reads at most.
const countStep = 2000

// deathGroup counts the messages that have the same latest death.
type deathGroup struct {
	death
	Messages uint64 `json:"messages"`
	First    uint64 `json:"first"` // the lowest message number
	Last     uint64 `json:"last"`  // the highest message number
}

type deathsJSON struct {
	Groups []deathGroup `json:"groups"`
	Others uint64       `json:"others"` // messages that were never dead-lettered
	position
}

// countDeaths groups the next messages of a queue by their latest death. The client adds up the steps.
func (s *Browser) countDeaths(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.messageQueue(r, p)
	if err != nil {
		return err
	}
	after, badAfter := api.QueryNumber(r.URL.Query(), "after", 0, 1<<63)
	limit, badLimit := api.QueryNumber(r.URL.Query(), "limit", countStep, countStep)
	if reason := cmp.Or(badAfter, badLimit); reason != "" {
		return api.BadRequest(reason)
	}
	memory, err := s.reservePage(w, r, 1, pageBytes) // the headers alone can fill a page
	if err != nil {
		return err
	}
	defer memory.Close()
	found, err := s.Store.Browse(r.Context(), q.ID, leader.Browse{After: after, Limit: max(int(limit), 1)}, "")
	if err != nil {
		return err
	}
	step, index := deathsJSON{Groups: []deathGroup{}, position: position{queueID(&q), next(found.Next)}}, make(map[death]int)
	for i := range found.Messages {
		m := &found.Messages[i]
		d, died := latestDeath(&m.Message)
		if !died {
			step.Others++
			continue
		}
		if _, known := index[d]; !known {
			index[d], step.Groups = len(step.Groups), append(step.Groups, deathGroup{death: d, First: m.Number})
		}
		group := &step.Groups[index[d]]
		group.Messages, group.Last = group.Messages+1, m.Number
	}
	return api.Reply(w, step)
}
