package management

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

const (
	logLines    = 50 // that are shown where nobody says how many, as by RabbitMQ's log_tail
	logLinesMax = 10_000
)

// logJSON is the end of a node's log.
type logJSON struct {
	Lines []string `json:"lines"` // the oldest first
	Next  uint64   `json:"next"`  // with it as "after" the answer has what came since
}

func (s *nodeAPI) localLog(after uint64, most int) logJSON {
	j := logJSON{}
	j.Lines, j.Next = s.local.Log(after, most)
	fillList(&j.Lines)
	return j
}

// nodeLog is the end of a node's log, from any node.
func (s *nodeAPI) nodeLog(w http.ResponseWriter, r *http.Request, p api.Params) error {
	query := r.URL.Query()
	after, wrong1 := api.QueryNumber(query, "after", 0, 1<<63)
	lines, wrong2 := api.QueryNumber(query, "lines", logLines, logLinesMax)
	if wrong1+wrong2 != "" {
		return api.BadRequest(cmp.Or(wrong1, wrong2))
	}
	for _, j := range nodequery.Collect[logJSON](r.Context(), s.peers, nodequery.Request{Kind: nodequery.Log, Name: p["node"], After: after, Lines: int(lines)}) {
		query.Set("after", strconv.FormatUint(j.Next, 10))
		w.Header().Set("Link", "<?"+query.Encode()+api.NextLinkSuffix)
		return api.Reply(w, j)
	}
	return api.ErrMissing
}
