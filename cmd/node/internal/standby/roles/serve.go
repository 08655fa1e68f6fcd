package roles

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// The size limits of the calls' requests and responses. Only an offer is large, because of its CA certificate.
const (
	maxMessageBytes = 16 << 10
	maxOfferBytes   = 256 << 10
)

// offer is the request of standby.CallPair. The response is an acceptance.
type offer struct {
	pair.Offer
	Level          uint64 `json:"level"`
	AllowPlaintext bool   `json:"allow_plaintext"`
	Nodes          int    `json:"nodes,omitempty"` // see Checker.Nodes
}

type acceptance struct {
	pair.Acceptance
	Checks []standby.Check `json:"checks,omitempty"`
}

// Serve implements standby.Link.
func (r *Roles) Serve(ctx context.Context, name string, request io.Reader, response standby.Response) error {
	var result any
	var err error
	switch handler := r.cfg.Handlers[name]; {
	case name == standby.CallPair:
		result, err = r.serveOffer(ctx, request)
	case name == standby.CallExchange:
		result, err = r.serveExchange(ctx, request)
	case handler != nil:
		return handler(ctx, request, response)
	default:
		return standby.Invalid("this release does not support the call %q; upgrade this cluster", name)
	}
	if err != nil {
		return err
	}
	if err := json.NewEncoder(response).Encode(result); err != nil {
		r.cfg.Logger.Debug("cannot respond to the peer cluster", "call", name, "error", err) // the peer repeats its call
	}
	return nil
}

// serveExchange passes a read barrier, so that a node without a majority does not deny its cluster's promotion.
func (r *Roles) serveExchange(ctx context.Context, request io.Reader) (response exchange, err error) {
	var e exchange
	if err := decode(request, maxMessageBytes, &e); err != nil {
		return response, err
	}
	forgotten := r.cfg.Store.Get().Forgotten // it needs no barrier, because the promotion that it records is final
	if report, ok := forgotten.Fence(e.Report, r.cfg.Cluster.ID()); ok {
		return exchange{Report: report}, nil
	}
	if err := r.noteFormerPromotion(ctx, e.Report); err != nil {
		return response, err
	}
	s, err := r.reconcile(context.WithoutCancel(ctx), e.Report)
	if err != nil {
		return response, err
	}
	r.storeFaults(ctx, &s, e.Faults)
	response.Report, response.CallError, response.Level = s.Report(r.cfg.Cluster.ID()), s.Peer.CallError, r.cfg.Cluster.Level()
	if e.CallBack {
		if _, err := r.ask(ctx, s, false); err != nil {
			response.CallBackError = err.Error()
		}
		response.Uncopied = r.cfg.Checker.describeUncopied(ctx, s.LocalUsers)
	}
	return response, nil
}

// noteFormerPromotion records the promotion of a standby that this cluster has forgotten; see pair.Former.
func (r *Roles) noteFormerPromotion(ctx context.Context, report pair.Report) error {
	if local := r.cfg.Store.Get(); !local.NoteFormerPromotion(report) {
		return nil
	}
	_, err := r.update(ctx, func(s *pair.State) (bool, error) { return s.NoteFormerPromotion(report), nil })
	if err == nil {
		r.cfg.Logger.Warn("the forgotten standby was promoted, so both clusters accept clients; run doctor for the remedy")
	}
	return err
}

func (r *Roles) serveOffer(ctx context.Context, request io.Reader) (a acceptance, err error) {
	var o offer
	if err := decode(request, maxOfferBytes, &o); err != nil {
		return a, err
	}
	if err := o.validate(); err != nil {
		return a, err
	}
	c := r.cfg.Cluster
	s, err := r.update(ctx, func(s *pair.State) (bool, error) {
		if err := level.Require("a primary with a standby", level.Fifth, c.Level()); err != nil {
			return false, err
		}
		switch {
		case o.Standby.ClusterID == c.ID():
			return false, errors.New("a cluster cannot follow itself; give the URL of the other cluster")
		case o.Level < c.Level():
			return false, fmt.Errorf("the standby is at cluster level %d, below the primary's level %d; upgrade the standby first",
				o.Level, c.Level())
		}
		queues, _ := c.Queues()
		offer := o.Offer
		if a.PastIDs = c.PastQueueIDs(); offer.NewCopy {
			offer.Standby.Shift -= a.PastIDs
		}
		return true, s.Accept(offer, rand.Text(), queues > 0, c.Now())
	})
	if err != nil {
		return a, err
	}
	if !dryrun.Active(ctx) {
		r.cfg.Logger.Info("standby accepted", "peer", o.Name, "urls", o.URLs, "user", o.User, "new_copy", o.NewCopy)
	}
	a.Primary, a.Name, a.Checks = s.Report(c.ID()), clip(c.Name()), r.cfg.Checker.checkReplicas(o.Nodes, r.cfg.Checker.Nodes())
	return a, nil
}

// call sends a request to the peer, and decodes the response.
func (r *Roles) call(ctx context.Context, peer pair.Peer, name string, request, response any) error {
	encoded, err := json.Marshal(request)
	if err != nil {
		return err
	}
	body, err := r.cfg.Caller.Call(ctx, peer, name, encoded)
	if err != nil {
		return err
	}
	defer body.Close()
	return decode(body, maxMessageBytes, response)
}

// decode reads an untrusted message. Its errors do not quote the message, which may contain a password.
func decode(from io.Reader, limit int, message any) error {
	data, err := io.ReadAll(io.LimitReader(from, int64(limit)+1))
	switch {
	case err != nil:
		return fmt.Errorf("cannot read the other cluster's message: %w", err)
	case len(data) > limit:
		return standby.Invalid("the other cluster's message exceeds %d bytes; check that both clusters run the same release", limit)
	case json.Unmarshal(data, message) != nil:
		return standby.Invalid("the other cluster's message is malformed; check that both clusters run the same release")
	}
	return nil
}
