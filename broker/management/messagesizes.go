package management

import (
	"math"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/stats"
)

// class are the messages of which a figure is larger than in the class before, and at most so large.
type class struct {
	AtMost   *uint64 `json:"at_most"` // null: there is no bound
	Messages uint64  `json:"messages"`
	Percent  float64 `json:"percent"` // of all
}

// classesOf puts numbers of messages to the bounds of their classes; the last has none.
func classesOf(counts, bounds []uint64) []class {
	list, all := make([]class, len(counts)), uint64(0)
	for i, n := range counts {
		list[i].Messages = n
		if i < len(bounds) {
			list[i].AtMost = &bounds[i]
		}
		all += n
	}
	for i := range list {
		if all > 0 {
			list[i].Percent = math.Round(1000*float64(list[i].Messages)/float64(all)) / 10
		}
	}
	return list
}

// messageSizes are those, in bytes, of the messages that clients have published, on all nodes since they have started.
func (s *overviewAPI) messageSizes(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	sum := clusterTotals(r.Context(), s.peers, stats.Ranges{}).Sizes
	return api.ReplyList(w, r, classesOf(sum.Classes[:], stats.SizeBounds[:]))
}
