package failback

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/internal/standby"
)

// The requests with which cmd/restore appends messages.
const (
	checkPath    = "/api/warren/restore/check"
	beginPath    = "/api/warren/restore/begin"
	messagesPath = "/api/warren/restore/messages?overwrite=false"
	importPath   = "/api/definitions?links=paused&server_named=true"
)

// readPaths returns the prefixes of the paths that cmd/restore reads.
func readPaths() []string {
	return []string{"/api/definitions?", "/api/standby", "/api/queues/", "/api/vhost-limits", "/api/user-limits", "/api/warren/mqtt/sessions/"}
}

// Server serves standby.CallFailback. All fields are required.
type Server struct {
	Store Store
	API   http.Handler // this node's HTTP API, with full access
}

// Serve handles one call, as standby.Link describes. The link's user gains nothing outside a fail-back, and can only append during one.
func (s Server) Serve(ctx context.Context, request io.Reader, response standby.Response) error {
	var e envelope
	from := bufio.NewReaderSize(request, maxLineBytes)
	if err := readLine(from, &e); err != nil {
		return err
	}
	p, err := s.Store.Current(ctx)
	if err != nil {
		return err
	}
	if !p.HasFenced(e.Pair, e.Generation) {
		return standby.Conflict("the cluster at this address is not the primary whose promotion has fenced the caller; " +
			"check standby_status on both")
	}
	respond := json.NewEncoder(response).Encode
	if e.Method == "" {
		opened := reply{Status: http.StatusOK}
		if e.Pair == p.ID {
			opened.CACert = p.Peer.CACert
		}
		_ = respond(opened) // the caller detects a response that breaks off
		return nil
	}
	body, err := permit(e, from)
	if err != nil {
		return err
	}
	return serveLocal(ctx, s.API, e, body, &responseWriter{body: response, begin: func(status int) error { return respond(reply{Status: status}) }})
}

// permit refuses a request that does more than append. It returns the whole body, including the part that it has inspected.
func permit(e envelope, body io.Reader) (io.Reader, error) {
	var seen bytes.Buffer
	var permitted bool
	var err error
	switch inspected := io.TeeReader(body, &seen); {
	case e.Method == http.MethodGet:
		permitted = slices.ContainsFunc(readPaths(), func(prefix string) bool { return strings.HasPrefix(e.Path, prefix) })
	case e.Method != http.MethodPost:
	case e.Path == checkPath:
		permitted = true
	case e.Path == beginPath:
		permitted, err = onlyAppends(inspected)
	case e.Path == messagesPath:
		permitted, err = isUnreplicated(inspected)
	case e.Path == importPath:
		permitted, err = onlyDeclaresQueues(inspected)
	}
	if err == nil && !permitted {
		err = standby.Invalid("a fail-back may only declare queues and append messages; check that both clusters run the same release")
	}
	return io.MultiReader(&seen, body), err
}

func onlyAppends(body io.Reader) (bool, error) {
	var r restore.Request
	text, err := readJSON(body)
	return json.Unmarshal(text, &r) == nil && !slices.ContainsFunc(r.Queues, func(q restore.Queue) bool { return !q.Append }), err
}

func isUnreplicated(body io.Reader) (bool, error) {
	r, err := backup.NewReader(body)
	if err != nil {
		return false, err
	}
	_, marked := standby.CutUnreplicated(r.Header().Definitions)
	return marked, nil
}

func onlyDeclaresQueues(body io.Reader) (bool, error) {
	var lists map[string]json.RawMessage
	text, err := readJSON(body)
	valid := json.Unmarshal(text, &lists) == nil
	for _, permitted := range []string{"vhosts", "queues", "bindings"} {
		delete(lists, permitted)
	}
	return valid && len(lists) == 0, err
}
