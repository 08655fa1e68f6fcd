package standbyapi

import (
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/internal/standby"
)

const (
	// writeTimeout limits each write to the peer. It replaces the server's limit for the whole response.
	writeTimeout = 30 * time.Second
	// writeBytes is the most that one write sends, so that a large message on a slow link does not time out.
	writeBytes = 64 << 10
)

// LinkRoutes returns the routes that the peer cluster calls, or none if link is nil.
func LinkRoutes(link standby.Link) (routes []api.Route) {
	if link == nil {
		return nil
	}
	for _, name := range []string{standby.CallPair, standby.CallExchange, standby.CallRound, standby.CallPositions, standby.CallFailback} {
		cost, dryRun := api.Total, api.AccessOnly // pairing reads the queues of every group, to find the lowest queue ID in use
		if name == standby.CallExchange {
			cost = api.Constant
		} else if name == standby.CallPair {
			dryRun = api.Sandboxed
		}
		routes = append(routes, api.Route{
			Match: "POST " + standby.LinkPath + name, Tag: api.Standby, Cost: cost, DryRun: dryRun, Media: standby.MediaType, Response: "",
			Handler: func(w http.ResponseWriter, r *http.Request, _ api.Params) error { return serve(link, name, w, r) },
		})
	}
	return routes
}

// serve handles one call. The server's read timeout stays: it limits only the request, because net/http clears it at the end of the body.
func serve(link standby.Link, name string, w http.ResponseWriter, r *http.Request) error {
	out := &response{w: w, control: http.NewResponseController(w)}
	out.setDeadline(time.Time{})
	w.Header().Set("Content-Type", standby.MediaType) // an error response replaces it
	var request io.Reader = r.Body
	if name == standby.CallFailback { // it uploads messages, which can take any time
		request = transfer.IdleLimited(r.Body, out.control)
	}
	err := link.Serve(withActor(r.Context()), name, request, out)
	out.setDeadline(time.Now().Add(writeTimeout))
	if err != nil {
		return toHTTP(err)
	}
	return nil
}

// response implements standby.Response. It has no deadline between writes, because HTTP/2 would enforce one even then.
type response struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func (r *response) setDeadline(t time.Time) {
	_ = r.control.SetWriteDeadline(t) // fails only if there is no connection, and so no deadline
}

func (r *response) Write(p []byte) (written int, err error) {
	defer r.setDeadline(time.Time{})
	for slice := range slices.Chunk(p, writeBytes) {
		r.setDeadline(time.Now().Add(writeTimeout))
		n, err := r.w.Write(slice)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

func (r *response) Flush() error {
	defer r.setDeadline(time.Time{})
	r.setDeadline(time.Now().Add(writeTimeout))
	return r.control.Flush()
}
