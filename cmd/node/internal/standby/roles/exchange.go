package roles

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	exchangeInterval = time.Second
	// exchangeTimeout limits an exchange with all URLs. The next one continues with the URL that this one had not reached.
	exchangeTimeout = 10 * time.Second
	// quietLag is the lag up to which a primary relies on the standby's calls, and calls only once per checkInterval.
	quietLag      = 3 * time.Second
	checkInterval = time.Minute
	// maxCallError limits the bytes of pair.Peer.CallError.
	maxCallError = 1024
	// startTimeout is how long a starting node tries to reach the peer.
	startTimeout = 5 * time.Second
)

// exchange is the request and the response of standby.CallExchange.
type exchange struct {
	Report pair.Report `json:"report"`
	// CallBack asks the peer to call the requester before it responds. CallBackError is the result.
	CallBack      bool   `json:"call_back,omitempty"`
	CallBackError string `json:"call_back_error,omitempty"`
	// CallError, in a response, is the responder's pair.Peer.CallError.
	CallError string `json:"call_error,omitempty"`
	// Level, in a response, is the responder's cluster level. Release 0.4.0 omits it.
	Level uint64 `json:"level,omitempty"`
	// Uncopied is part of the response to CallBack, which only a standby sends before a switchover. Release 0.4.0 omits it.
	Uncopied *uncopied `json:"uncopied,omitempty"`
	// Faults, in a standby's request, is the value for pair.Peer.Faults. It is nil if the sender does not know it.
	Faults *string `json:"faults,omitempty"`
}

// ask sends the report of s to the peer. It does not act on the response.
func (r *Roles) ask(ctx context.Context, s pair.State, callBack bool) (response exchange, err error) {
	limit := exchangeTimeout
	if callBack {
		limit *= 2
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	request := exchange{Report: s.Report(r.cfg.Cluster.ID()), CallBack: callBack, Faults: r.faults.Load()}
	err = r.call(ctx, s.Peer, standby.CallExchange, request, &response)
	return response, err
}

// exchange sends the report of s to the peer, and applies the peer's.
func (r *Roles) exchange(ctx context.Context, s pair.State) error {
	response, err := r.ask(ctx, s, false)
	if err != nil {
		return err
	}
	local := r.cfg.Store.Get()
	if changed, err := local.Reconcile(response.Report, r.cfg.Cluster.ID(), r.cfg.Cluster.Now()); err != nil || changed {
		if _, err := r.reconcile(ctx, response.Report); err != nil {
			return err
		}
	}
	if s.Role == pair.Standby {
		r.storeCallError(ctx, &s, response.CallError)
	}
	return nil
}

// storeCallError stores a changed pair.Peer.CallError, unless the role or the addresses are no longer those of s.
func (r *Roles) storeCallError(ctx context.Context, s *pair.State, text string) {
	text = strings.ToValidUTF8(text[:min(len(text), maxCallError)], "")
	if text == s.Peer.CallError {
		return
	}
	_, err := r.update(ctx, func(next *pair.State) (bool, error) {
		if next.Role != s.Role || callTarget(next) != callTarget(s) || next.Peer.CallError == text {
			return false, nil
		}
		next.Peer.CallError = text
		return true, nil
	})
	if err != nil {
		r.cfg.Logger.Debug("cannot store the result of the primary's call", "error", err) // a later exchange tries again
	}
}

// callTarget changes whenever the result of the last call may no longer hold.
func callTarget(s *pair.State) string {
	p := &s.Peer
	return fmt.Sprintf("%q %q %q %q %q %t", s.ID, p.URLs, p.User, p.Password, p.CACert, s.Progress.Copied())
}

func (r *Roles) reconcile(ctx context.Context, report pair.Report) (pair.State, error) {
	return r.update(ctx, func(s *pair.State) (bool, error) { return s.Reconcile(report, r.cfg.Cluster.ID(), r.cfg.Cluster.Now()) })
}

// keepExchanging calls the peer at once when this cluster's report changes, and otherwise once per exchangeInterval.
func (r *Roles) keepExchanging(ctx context.Context) {
	var sent pair.Report
	var due, called, stored time.Time
	var target string
	for failing, refused := false, false; ; {
		s, changed := r.watch()
		report := s.Report(r.cfg.Cluster.ID())
		if news := report != sent; s.Role != pair.None && (news || !time.Now().Before(due)) {
			sent, due = report, time.Now().Add(exchangeInterval)
			check := failing || s.Peer.CallError != "" || callTarget(&s) != target || time.Since(called) >= checkInterval
			if news || check || !r.peerFollows(&s) {
				called, target = time.Now(), callTarget(&s)
				err := r.exchange(ctx, s)
				if s.Role == pair.Primary && !s.Progress.Copied() && !s.Diverged() {
					err = nil // the login fails until the first copy has brought the link's user to the standby
				}
				switch {
				case s.Role != pair.Primary, ctx.Err() != nil:
				case err == nil:
					r.storeCallError(ctx, &s, "")
				case s.Peer.CallError == "" || time.Since(stored) >= checkInterval: // the text can differ in every call
					stored = time.Now()
					r.storeCallError(ctx, &s, err.Error())
				}
				switch {
				case err != nil && (!failing || (isRefusal(err) && !refused)) && ctx.Err() == nil: // a refused login begins as a timeout
					r.cfg.Logger.Warn("cannot exchange roles with the peer cluster; retrying", "peer", s.Peer.Name, "error", err)
				case err == nil && failing:
					r.cfg.Logger.Info("exchanged roles with the peer cluster again", "peer", s.Peer.Name)
				}
				failing, refused = err != nil, err != nil && (refused || isRefusal(err))
			}
		}
		if !pause(ctx, changed, max(time.Until(due), progressPoll)) {
			return
		}
	}
}

// peerFollows reports whether recent rounds show that the peer of this primary is still its standby.
func (r *Roles) peerFollows(s *pair.State) bool {
	lag, known := s.Lag(r.cfg.Cluster.Now())
	return s.Role == pair.Primary && s.Peer.Role == pair.Standby && s.Peer.Generation == s.Generation && known && lag <= quietLag
}

// AwaitPeer asks the peer of a primary whether it was promoted while this node was down. If so, it returns only when this cluster is
// durably fenced, or ctx has ended. It gives up on a peer that does not respond, because a lost standby must not stop the primary.
func (r *Roles) AwaitPeer(ctx context.Context) {
	s := r.cfg.Store.Get()
	if s.Role != pair.Primary {
		return
	}
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	response, err := r.ask(limited, s, false)
	for err != nil && !isRefusal(err) && wait.Sleep(limited, retryDelay) {
		response, err = r.ask(limited, s, false)
	}
	for err == nil && response.Report.Generation > s.Generation {
		_, failed := r.reconcile(ctx, response.Report)
		switch {
		case failed == nil:
			return
		case errors.Is(failed, standby.ErrConflict):
			err = failed
		default:
			r.cfg.Logger.Warn("the peer cluster was promoted, but this cluster cannot be fenced yet; retrying", "error", failed)
			if !wait.Sleep(ctx, exchangeInterval) {
				return
			}
		}
	}
	if err != nil && ctx.Err() == nil {
		r.cfg.Logger.Warn("starting without knowing whether the standby was promoted", "peer", s.Peer.Name, "error", err)
	}
}
