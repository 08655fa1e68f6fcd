package failback

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
)

// Server serves standby.CallFailback. All fields are required.
type Server struct {
	Store Store
	API   http.Handler // this node's HTTP API, with full access
	// Exists reports whether a queue exists, or the virtual host if queue is "".
	Exists func(vhost, queue string) bool
	// Retained returns a topic's retained MQTT message, or nil.
	Retained func(ctx context.Context, vhost, topic string) (*mqttstate.Retained, error)
	Problems func(context.Context) []health.Problem
}

// Serve handles one call, as standby.Link describes. The link's user can only append, and only while this cluster has a fenced peer,
// which includes one that it has forgotten.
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
	respond, answer := json.NewEncoder(response).Encode, reply{Status: http.StatusOK}
	switch e.Method {
	case "":
		if e.Pair == p.ID {
			answer.CACert = &p.Peer.CACert
		}
		_, promotion, _ := p.PromotedCopy(e.Pair, e.Generation, true)
		answer.RecoveryPoint = promotion.RecoveryPoint
		for _, problem := range s.Problems(ctx) {
			if (problem.Kind == health.MessagesUnavailable || problem.Kind == health.EntriesUnavailable) && len(answer.Unreadable) < maxQuoted {
				answer.Unreadable = append(answer.Unreadable, fmt.Sprintf("%.1000s", problem.Summary))
			}
		}
	case compareMethod:
		if answer.Retained, err = s.compareRetained(ctx, from); err != nil {
			return err
		}
	default:
		body, err := s.permit(e, from)
		if err != nil {
			return err
		}
		return serveLocal(ctx, s.API, e, body, &responseWriter{body: response, begin: func(status int) error { return respond(reply{Status: status}) }})
	}
	_ = respond(answer) // the caller detects a response that breaks off
	return nil
}
