// Package source answers a standby's requests for rounds, on any node of the primary. docs/internals/standby.md explains the steps.
//
// It keeps no durable state for the standby. A node remembers the positions of the last request, so that the next one can omit most of them.
package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// maxRequests limits the requests in progress. A new one cancels the others, but they may be waiting for a dead connection.
	maxRequests = 8
	// sessionLife is how long an unused session is kept.
	sessionLife = 30 * time.Second
	// moveWait is how long a round waits for a moving queue. It exceeds the time for which a move may hold a queue.
	moveWait = 7 * time.Second
)

// Config holds the dependencies of a Source. Only Memory may be nil.
type Config struct {
	Store       standby.Store
	Groups      round.Groups
	Definitions round.Definitions
	Parts       []round.Part
	// RecoveryEpochs returns the number of forced recoveries of each queue group, and so lists the groups.
	RecoveryEpochs func() map[uint64]uint64
	// Unlisted describes the groups that RecoveryEpochs no longer lists. It returns a new map with the epochs of those that were recovered by
	// force, and the IDs of those that no leader has found empty yet.
	Unlisted    func() (recovered map[uint64]uint64, unproven []uint64)
	Deletions   *Deletions
	Uses        func() map[uint64]round.Use
	MetaLineage func(earlier lineage.Point) (last lineage.Point, contained bool) // see meta.MirrorStore.Lineage
	Defined     func(queue.ID) bool                                              // reports whether a queue is in this node's definitions
	Level       func() uint64
	Now         func() time.Time // the cluster time
	Memory      *budget.Budget
	Logger      *slog.Logger
}

// Source serves rounds.
type Source struct {
	cfg   Config
	slots chan struct{}

	mu      sync.Mutex
	cancel  context.CancelCauseFunc // ends the latest request
	idle    *session
	expires *time.Timer
}

// New returns a Source, which does nothing between requests.
func New(cfg Config) *Source { return &Source{cfg: cfg, slots: make(chan struct{}, maxRequests)} }

var errReplaced = errors.New("the standby has sent a newer request")

// Serve handles standby.CallRound; see standby.Link.
func (s *Source) Serve(ctx context.Context, body io.Reader, response standby.Response) error {
	at := s.cfg.Now()
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		return fmt.Errorf("this node is already serving %d requests of a standby", maxRequests)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	session := s.takeSession(cancel)
	defer s.keepSession(session)
	request, err := session.read(ctx, body)
	if errors.Is(err, round.ErrMalformed) {
		return fmt.Errorf("%w: %w", standby.ErrInvalid, err)
	} else if err != nil {
		return err
	}
	p, err := s.cfg.Store.Current(ctx)
	if err != nil {
		return err
	}
	if err := checkPair(&p, &request.Ask); err != nil {
		return err
	}
	var recording sync.WaitGroup
	defer recording.Wait()
	recording.Go(func() { s.record(ctx, p, request.Report, at) })
	if err := checkLevel(s.cfg.Level(), request); err != nil {
		return err
	}
	if request.ReportOnly || !session.update(request) {
		s.logBreak(session.respondEmpty(response, round.Header{Resend: !request.ReportOnly}))
		return nil
	}
	r, err := takeBesideMoves(ctx, snapshot{cfg: &s.cfg, request: request, pair: p}, session.positions)
	if err != nil {
		return err
	}
	defer r.close()
	session.prune(r.export.Queues)
	s.logBreak(r.send(ctx, &session.out, response))
	return nil
}

// takeBesideMoves starts over while a queue is between two groups. The standby sees an error only if that lasts.
func takeBesideMoves(ctx context.Context, empty snapshot, positions map[queue.ID]queue.Position) (*snapshot, error) {
	retry := backoff.Exponential{First: 10 * time.Millisecond, Limit: 250 * time.Millisecond}
	for began := time.Now(); ; {
		r := empty
		err := r.take(ctx, positions)
		if err == nil {
			return &r, nil
		}
		r.close()
		if !errors.Is(err, queue.ErrInTransit) || time.Since(began) >= moveWait || !wait.Sleep(ctx, retry.Next()) {
			return nil, err
		}
	}
}

// logBreak logs a response that could not be written. The standby sees that it is cut off, and reports that in its next request.
func (s *Source) logBreak(err error) {
	if err != nil {
		s.cfg.Logger.Debug("cannot write a round to the standby", "error", err)
	}
}

func checkLevel(own uint64, request *round.Request) error {
	if request.Level < own {
		return fmt.Errorf("%w: the primary is at cluster level %d, and the standby at %d; upgrade the standby", standby.ErrConflict, own, request.Level)
	}
	return nil
}

func checkPair(p *pair.State, ask *round.Ask) error {
	switch {
	case p.Role == pair.None || p.ID != ask.Pair:
		return fmt.Errorf("%w: the cluster at the primary's address is not this standby's primary, or has forgotten it; "+
			"the standby keeps its data: correct the address, or run promote --force", standby.ErrConflict)
	case p.Generation != ask.Generation:
		return fmt.Errorf("%w: the primary is in generation %d, and the standby in %d", standby.ErrConflict, p.Generation, ask.Generation)
	case p.Role != pair.Primary && (p.Role != pair.Fenced || !p.Switchover.Active):
		return fmt.Errorf("%w: the other cluster's role is %s, not primary", standby.ErrConflict, p.Role)
	}
	return nil
}

// maxErrorRunes limits the standby's error text in the primary's state.
const maxErrorRunes = 1024

// record stores the standby's progress, from which all nodes of the primary compute the lag. The recovery point is a time that the
// primary issued itself, so neither the standby's clock nor a delayed request can make the lag look smaller.
func (s *Source) record(ctx context.Context, p pair.State, report round.Report, at time.Time) {
	progress := p.Progress
	switch {
	case !report.Copied:
		progress.Point = time.Time{}
	case !report.Point.IsZero() && !report.Point.After(at):
		progress.Point = report.Point
	}
	progress.Reported, progress.BytesLeft, progress.RecoveryEpochs = at, report.BytesLeft, report.RecoveryEpochs
	progress.Error, progress.Stopped = fmt.Sprintf("%.*s", maxErrorRunes, report.Error), report.Stopped
	progress.GivenUp = report.GivenUp && s.cfg.Level() >= level.Sixth
	if b := report.Behind; s.cfg.Level() >= level.Seventh && !b.PrimaryPoint.After(at) {
		b.Point, b.Reason = b.PrimaryPoint, fmt.Sprintf("%.*s", maxErrorRunes, b.Reason)
		progress.Behind = b
	}
	if err := s.cfg.Store.SetProgress(ctx, p, progress); err != nil { // the lag grows until a later request succeeds
		s.cfg.Logger.Debug("cannot store the standby's progress", "error", err)
	}
}

// takeSession cancels the previous request, and returns the idle session or a new one.
func (s *Source) takeSession(cancel context.CancelCauseFunc) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil {
		s.cancel(errReplaced)
	}
	idle := s.idle
	s.cancel, s.idle = cancel, nil
	if idle == nil {
		return newSession(s.cfg.Memory)
	}
	s.expires.Stop()
	return idle
}

func (s *Source) keepSession(used *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle != nil {
		used.close()
		return
	}
	s.idle = used
	s.expires = time.AfterFunc(sessionLife, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.idle == used {
			s.idle = nil
			used.close()
		}
	})
}
