package follower

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/xslices"
)

// copier runs the rounds of one epoch.
type copier struct {
	cfg      *Config
	pair     pair.State    // as of the start of the epoch
	progress pair.Progress // as last stored, except for errors that could not be stored
	spoiled  bool          // a write has failed, so the epoch must end

	space       *spacePlan
	in          round.FrameReader
	out         round.FrameWriter
	memory      *budget.Account
	queues      *ownQueues
	definitions definitionCopy
	parts       []round.PartCopy
	writer      round.Writer
	since       map[uint64]uint64
	history     string // progress.History, as the round's writes store it; empty below level 7
	ended       bool   // the current response has nothing more to apply
	ties        knownTies
	notEmpty    map[uint64]bool // the held copies that are known to have messages
}

func newCopier(cfg *Config, claimed pair.State, space *spacePlan) *copier {
	c := &copier{
		cfg: cfg, pair: claimed, progress: claimed.Progress, writer: cfg.NewWriter(claimed), queues: newOwnQueues(cfg, claimed),
		in: round.FrameReader{Memory: cfg.Memory.Account(budget.Receiving, "")}, memory: cfg.Memory.Account(budget.Caches, ""),
		definitions: definitionCopy{store: cfg.Definitions, pair: claimed}, space: space, notEmpty: make(map[uint64]bool),
	}
	c.parts = xslices.Map(cfg.Parts, func(part round.Part) round.PartCopy { return part.Copy(claimed) })
	return c
}

func (c *copier) close() {
	c.writer.Close()
	c.in.Memory.Close()
	c.memory.Close()
}

// wrote notes the outcome of a write.
func (c *copier) wrote(err error) error {
	c.spoiled = c.spoiled || err != nil
	return err
}

// round runs one round, and reports whether it has copied all queues that it can.
func (c *copier) round(ctx context.Context) (complete bool, err error) {
	asked := c.cfg.Now()
	c.queues.probe(ctx)
	if err = c.queues.refresh(ctx); err == nil {
		err = c.recoverHistory(ctx)
	}
	if err == nil {
		var restarted bool
		if restarted, err = c.restartCopies(ctx); restarted && err == nil {
			return false, nil
		}
	}
	if err != nil {
		c.fail(ctx, err)
		c.report(ctx) // this round sends no request that could tell the primary
		return false, err
	}
	c.memory.Set(round.CodecBytes + c.queues.bytes() + int64(len(c.definitions.unremoved)))
	header, body, err := c.ask(ctx)
	if err != nil {
		return false, err
	}
	defer c.finishReading(body)
	if header.Resend {
		return false, nil
	}
	c.queues.received()
	if err := c.begin(ctx, header); err != nil {
		return false, err
	}
	if c.cfg.Level() >= level.Seventh {
		c.history = encodeHistory(c.progress.History)
	}
	c.cfg.BeginRound(header.Bytes)
	c.space.observe(header, c.queues.stored)
	if complete, err = c.apply(ctx, header); err != nil {
		c.space.failure = err
		return false, err
	}
	next := c.progress
	next.History, next.LostRetained = header.History, header.LostRetained
	if complete {
		if err := c.noteRetained(ctx, &next, &header); err != nil {
			return false, err
		}
	}
	if complete && !header.Partial && c.history != "" {
		if err := c.wrote(c.markCopies(ctx)); err != nil {
			return false, err
		}
	}
	if next.Error = ""; complete && header.Partial { // c.since stays, so that later rounds repeat what was left out
		next.Behind.Point, next.Behind.PrimaryPoint = asked, header.At
	} else if complete {
		next.Point, next.PrimaryPoint, next.Final, next.BytesLeft = asked, header.At, header.Final, new(uint64(0))
		next.GivenUp, next.Behind, c.since, c.ties = false, pair.Behind{}, header.Indexes, knownTies{}
	}
	return complete, c.store(ctx, next)
}

func (c *copier) ask(ctx context.Context) (round.Header, io.ReadCloser, error) {
	request := c.newRequest()
	request.Definitions, request.Since, request.History = c.definitions.digest(), c.since, c.progress.History
	request.RecoveryEpochs, request.Omit = c.progress.RecoveryEpochs, union(c.progress.Behind.Held, c.queues.unavailable)
	request.Early = c.space.next(c.queues.stored.all, c.cfg.DiskShortage())
	c.queues.describe(request)
	for _, part := range c.parts {
		cursor, err := part.Cursor(ctx)
		if c.wrote(err) != nil {
			return round.Header{}, nil, err
		}
		request.Cursors = append(request.Cursors, cursor)
	}
	return c.call(ctx, request)
}

func (c *copier) newRequest() *round.Request {
	p := &c.progress
	epochs, _ := c.cfg.Unlisted() // after a switchover, the rounds of this cluster name these groups too
	maps.Copy(epochs, c.cfg.RecoveryEpochs())
	epochs[0] = c.cfg.MetaRecoveryEpoch()
	return &round.Request{Ask: round.Ask{
		Pair: c.pair.ID, Generation: c.pair.Generation, Level: c.cfg.Level(),
		Report: round.Report{
			Copied: p.Copied(), Point: p.PrimaryPoint, BytesLeft: p.BytesLeft, Error: p.Error, Stopped: p.Stopped, RecoveryEpochs: epochs,
			GivenUp: p.GivenUp, Behind: p.Behind,
		},
	}}
}

// call sends a request, and reads the header of the response.
func (c *copier) call(ctx context.Context, request *round.Request) (h round.Header, body io.ReadCloser, err error) {
	var encoded bytes.Buffer
	if err := c.out.WriteRequest(&encoded, request); err != nil {
		return h, nil, err
	}
	if body, err = c.cfg.Caller.Call(ctx, c.pair.Peer, standby.CallRound, encoded.Bytes()); err != nil {
		return h, nil, err
	}
	var f round.Frame
	if err = c.in.Begin(body); err == nil {
		f, err = c.in.Next(ctx, round.KindHeader)
	}
	if err == nil {
		err = f.JSON(round.KindHeader, &h)
	}
	if err != nil {
		return h, nil, errors.Join(err, body.Close())
	}
	c.ended = h.Resend || request.ReportOnly
	return h, body, nil
}

// finishReading closes a response. One that is about to end is read to its end first, so that its connection can be used again.
func (c *copier) finishReading(body io.ReadCloser) {
	const restBytes = 1 << 10
	c.in.Release()
	if c.ended {
		_, _ = io.CopyN(io.Discard, body, restBytes) // a failure only costs the connection
	}
	_ = body.Close()
}

// report tells the primary about the progress without asking for a round.
func (c *copier) report(ctx context.Context) {
	request := c.newRequest()
	request.ReportOnly = true
	_, body, err := c.call(ctx, request)
	if err != nil { // the primary's lag grows in any case
		c.cfg.Logger.Debug("cannot report to the primary", "error", err)
		return
	}
	c.finishReading(body)
}

// longRoundBytes is the size from which a round's size is stored before it is applied.
const longRoundBytes = 8 << 20

// begin checks that the primary has not lost data. Before the round is applied, it stores what the next check needs, and whether the round
// gives up the recovery point.
func (c *copier) begin(ctx context.Context, h round.Header) error {
	next := c.progress
	if err := checkHistory(&next, &h); err != nil {
		if errors.Is(err, errOtherHistory) {
			c.notePrimaryRevert()
		}
		return stopError{err}
	}
	if err := c.noteBehind(&next, &h); err != nil {
		return err
	}
	givesUp := h.Early != round.NotEarly && next.Copied() && !next.GivenUp
	if maps.Equal(next.RecoveryEpochs, h.RecoveryEpochs) && reflect.DeepEqual(next.Behind, c.progress.Behind) && h.Bytes < longRoundBytes &&
		!givesUp && !advancesHistory(&next, &h, c.definitions.digest()) {
		return nil
	}
	if givesUp {
		c.cfg.Logger.Warn("giving up the recovery point: the standby has no room to catch up before the primary's removals are applied",
			"recovery_point", next.Point, "bytes_left", h.Bytes)
	}
	next.RecoveryEpochs, next.BytesLeft, next.GivenUp = h.RecoveryEpochs, &h.Bytes, next.GivenUp || givesUp
	next.History, next.LostRetained = h.History, h.LostRetained
	// A header shows that the link works again, but not that writes do. A failed write ends its epoch, so an error from an earlier epoch
	// stays until the round has ended.
	if next.Error != c.pair.Progress.Error {
		next.Error = ""
	}
	return c.store(ctx, next)
}

func (c *copier) store(ctx context.Context, next pair.Progress) error {
	next.Reported = c.cfg.Now()
	if err := c.cfg.Store.SetProgress(ctx, c.pair, next); c.wrote(err) != nil {
		return fmt.Errorf("store the standby's progress: %w", err)
	}
	if c.progress.Error != "" && next.Error == "" {
		c.cfg.Logger.Info("copying from the primary has resumed")
	}
	if !c.progress.Copied() && next.Copied() {
		c.cfg.Logger.Info("the first copy of the primary is complete", "duration", next.Reported.Sub(next.Since).Round(time.Millisecond))
	}
	c.progress = next
	return nil
}

// fail records why a round has failed.
func (c *copier) fail(ctx context.Context, err error) {
	if ctx.Err() != nil || errors.Is(err, pair.ErrChanged) { // another follower or a promotion has taken over
		return
	}
	_, stopped := errors.AsType[stopError](err)
	if !stopped && errors.Is(err, round.ErrDiverged) { // the standby cannot apply what the primary has
		err, stopped = stopError{ownLoss{err}}, true
	}
	next := c.progress
	next.Error, next.Stopped, next.BytesLeft = fmt.Sprintf("%.1024s", err), stopped, nil
	switch {
	case next.Error == c.progress.Error:
		return
	case stopped:
		c.cfg.Logger.Error("copying from the primary has stopped", "error", err)
	case c.progress.Error == "":
		c.cfg.Logger.Warn("cannot copy from the primary; will retry", "error", err)
	}
	if err := c.store(ctx, next); err != nil {
		c.cfg.Logger.Debug("cannot store the error of a round", "error", err)
		c.progress = next
	}
}
