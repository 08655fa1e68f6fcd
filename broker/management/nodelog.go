package management

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

const (
	logLines    = 50 // default number of lines, as in RabbitMQ's log_tail
	logLinesMax = 10_000
)

// logJSON is the end of a node's log.
type logJSON struct {
	Lines []string `json:"lines"` // the oldest first
	Next  uint64   `json:"next"`  // pass it as "after" to get the following lines
}

func (s *nodeAPI) localLog(after uint64, most int) logJSON {
	j := logJSON{}
	j.Lines, j.Next = s.local.Log(after, most)
	fillList(&j.Lines)
	return j
}

// nodeLog serves the tail of any node's log.
func (s *nodeAPI) nodeLog(w http.ResponseWriter, r *http.Request, p api.Params) error {
	query := r.URL.Query()
	after, badAfter := api.QueryNumber(query, "after", 0, 1<<63)
	lines, badLimit := api.QueryNumber(query, "lines", logLines, logLinesMax)
	if badAfter+badLimit != "" {
		return api.BadRequest(cmp.Or(badAfter, badLimit))
	}
	for _, j := range nodequery.Collect[logJSON](r.Context(), s.peers, nodequery.Request{Kind: nodequery.Log, Name: p["node"], After: after, Lines: int(lines)}) {
		query.Set("after", strconv.FormatUint(j.Next, 10))
		w.Header().Set("Link", "<?"+query.Encode()+api.NextLinkSuffix)
		return api.Reply(w, j)
	}
	return api.ErrMissing
}
