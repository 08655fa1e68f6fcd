package messages

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"net/http"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/queue"
)

// latestDeath is like xdeath.Latest. Below level 7, it ignores a header that a client published, as the queue's leader does.
func (s *Browser) latestDeath(m *queue.Message) (xdeath.Death, bool) {
	d, died := xdeath.Latest(m)
	return d, died && (!d.Unverified || s.requireLevel(level.Seventh, "") == nil)
}

// headerGroup returns the value of filterGroup that selects the messages with this value of a header, or those without the header. It has a
// digest, because a value can be binary, or as long as a stack trace.
func headerGroup(name, value string, there bool) string {
	if !there {
		return "none:" + name
	}
	return fmt.Sprintf("%.8x:%s", sha256.Sum256([]byte(value)), name)
}

// shownValueBytes limits the header value that a group shows.
const shownValueBytes = 200

// countStep is the number of messages that one request for dead-letter groups reads at most.
const countStep = 2000

// deathKey is what the messages of a group have in common.
type deathKey struct {
	Reason      string `json:"reason"`
	Queue       string `json:"queue"`
	HeaderGroup string `json:"header_group,omitempty"` // only in a split; see headerGroup
}

// deathGroup counts the messages that have the same latest death.
type deathGroup struct {
	deathKey
	Value    *string `json:"value,omitempty"` // the beginning of the header's value in a split; nil without the header
	Messages uint64  `json:"messages"`
	First    uint64  `json:"first"` // the lowest message number
	Last     uint64  `json:"last"`  // the highest message number
}

type deathsJSON struct {
	Groups []deathGroup `json:"groups"`
	Others uint64       `json:"others"` // messages that were never dead-lettered
	position
}

// countDeaths groups the next messages of a queue by their latest death, and optionally by a header. The client adds up the steps.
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
	split := r.URL.Query().Get("split")
	if r.URL.Query().Has("split") {
		if split == "" || len(split) > math.MaxUint8 || !utf8.ValidString(split) {
			return api.BadRequest("split must be the name of a header, with 1 to 255 bytes of UTF-8")
		}
		if err := s.requireLevel(level.Seventh, "splitting groups by a header"); err != nil {
			return err
		}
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
	step, index := deathsJSON{Groups: []deathGroup{}, position: position{queueID(&q), next(found.Next)}}, make(map[deathKey]int)
	for i := range found.Messages {
		m := &found.Messages[i]
		d, died := s.latestDeath(&m.Message)
		if !died {
			step.Others++
			continue
		}
		g := deathGroup{deathKey: deathKey{Reason: d.Reason, Queue: d.Queue}, First: m.Number}
		if split != "" {
			value, there := headerText(&m.Message, split)
			if g.HeaderGroup = headerGroup(split, value, there); there {
				if g.Value = &value; len(value) > shownValueBytes {
					g.Value = new(string(api.WholeCharacters([]byte(value[:shownValueBytes]))) + "…")
				}
			}
		}
		if _, known := index[g.deathKey]; !known {
			index[g.deathKey], step.Groups = len(step.Groups), append(step.Groups, g)
		}
		group := &step.Groups[index[g.deathKey]]
		group.Messages, group.Last = group.Messages+1, m.Number
	}
	return api.Reply(w, step)
}
