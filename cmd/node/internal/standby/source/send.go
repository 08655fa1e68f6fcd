package source

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby"
)

// additionsLimit is how long a round sends additions, and so keeps the logs from being compacted. The next round continues from there.
const additionsLimit = 30 * time.Second

// Additions are sent in passes, in which each queue gets the same share. Small backlogs thus cross first, however large the others are.
// The share doubles from pass to pass, because small pieces cost more reads.
const (
	firstShare = 64 << 10
	maxShare   = 8 << 20
)

var errOutOfTime = errors.New("the round is out of time")

// send writes the response. It returns an error only if the standby cannot be told.
func (s *snapshot) send(ctx context.Context, out *round.FrameWriter, response standby.Response) error {
	if err := out.Begin(response); err != nil {
		return err
	}
	if err := out.WriteJSON(round.KindHeader, s.header); err != nil {
		return err
	}
	end := round.End{Complete: s.header.Early == round.NotEarly}
	switch err := s.sendChanges(ctx, out); {
	case errors.Is(err, errOutOfTime):
		end = round.End{}
	case err != nil:
		end = round.End{Error: err.Error(), Diverged: errors.Is(err, round.ErrDiverged)}
	}
	if err := out.End(end); err != nil {
		return err
	}
	return response.Flush()
}

func (s *snapshot) sendChanges(ctx context.Context, out *round.FrameWriter) error {
	if s.diverged != nil {
		return s.diverged
	}
	// The last round of a switchover always has the definitions, because the digest ignores the counters from which new IDs are taken.
	if s.request.Definitions != s.export.Digest || s.header.Final != 0 {
		if err := out.Write(round.KindDefinitions, 0, s.export.Data); err != nil {
			return err
		}
	}
	selected := s.closeUnselected()
	if s.header.Early == round.NotEarly {
		if err := sendAdditions(rotated(selected, s.header.At), out); err != nil {
			return err
		}
		if s.blocked != nil {
			return s.blocked
		}
		if err := s.sendParts(ctx, out); err != nil {
			return err
		}
	}
	for _, g := range selected {
		err := g.Removals(s.header.Early, func(id queue.ID, piece []byte) error { return out.Write(round.KindRemoval, uint64(id), piece) })
		if err != nil {
			return g.failed(err)
		}
	}
	return nil
}

// closeUnselected releases the groups that have nothing to send, and returns the others.
func (s *snapshot) closeUnselected() (selected []*groupCapture) {
	for _, g := range s.groups {
		if g.selected {
			selected = append(selected, g)
		} else {
			g.Close()
			g.Capture = nil
		}
	}
	return selected
}

func sendAdditions(groups []*groupCapture, out *round.FrameWriter) error {
	deadline, late := time.Now().Add(additionsLimit), false
	emit := func(id queue.ID, piece []byte) error {
		if late = time.Now().After(deadline); late {
			return errOutOfTime
		}
		return out.Write(round.KindAddition, uint64(id), piece)
	}
	for share := uint64(firstShare); len(groups) > 0; share = min(2*share, maxShare) {
		var remaining []*groupCapture
		for _, g := range groups {
			switch unfinished, err := g.Additions(share, emit); {
			case late:
				return errOutOfTime
			case err != nil:
				return g.failed(err)
			case unfinished > 0:
				remaining = append(remaining, g)
			}
		}
		groups = remaining
	}
	return nil
}

var errLostRetained = errors.New("the primary has just lost retained MQTT messages")

// sendParts sends no piece that was read after a loss of retained messages. The header of the next round then stops the standby.
func (s *snapshot) sendParts(ctx context.Context, out *round.FrameWriter) error {
	for i, part := range s.parts {
		if s.header.Partial && round.NeedsAllQueues(s.cfg.Parts[i]) {
			continue
		}
		early, is := part.(interface{ ReadBeforeCut() bool })
		checked := s.header.History != nil && !(is && early.ReadBeforeCut())
		err := part.Send(ctx, func(piece []byte) error {
			for _, g := range s.groups {
				if !checked || !g.started.HasRetained {
					continue
				}
				switch now, err := s.cfg.Groups.Status(ctx, g.id, g.started.Index); {
				case err != nil:
					return g.failed(err)
				case now.LostRetained != g.started.LostRetained:
					return errLostRetained
				}
			}
			return out.Write(round.KindPart, uint64(i), piece)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
