package management

import (
	"math"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/stats"
)

// class is a histogram bucket. It counts the messages above the previous bucket's bound, up to AtMost.
type class struct {
	AtMost   *uint64 `json:"at_most"` // null in the last bucket
	Messages uint64  `json:"messages"`
	Percent  float64 `json:"percent"` // share of all messages
}

// classesOf builds a histogram from counts and upper bounds. The last bucket is unbounded.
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

// messageSizes serves a histogram of the sizes in bytes of all messages published since the nodes started.
func (s *overviewAPI) messageSizes(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	sum := clusterTotals(r.Context(), s.peers, stats.Ranges{}).Sizes
	return api.ReplyList(w, r, classesOf(sum.Classes[:], stats.SizeBounds[:]))
}
