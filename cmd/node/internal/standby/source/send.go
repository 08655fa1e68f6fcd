package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/round"
)

// additionsLimit is how long a round sends additions, and so keeps the logs from being compacted. The next round continues from there.
const additionsLimit = 30 * time.Second

var errOutOfTime = errors.New("the round is out of time")

// send writes the response. It returns an error only if the standby cannot be told.
func (s *snapshot) send(ctx context.Context, out *round.FrameWriter, response standby.Response) error {
	if err := out.Begin(response); err != nil {
		return err
	}
	if err := out.WriteJSON(round.KindHeader, s.header); err != nil {
		return err
	}
	end := round.End{Complete: true}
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
	// The last round of a switchover always has the definitions, because the digest ignores the counters from which new IDs are taken.
	if s.request.Definitions != s.export.Digest || s.header.Final != 0 {
		if err := out.Write(round.KindDefinitions, 0, s.export.Data); err != nil {
			return err
		}
	}
	if err := s.sendAdditions(out); err != nil {
		return err
	}
	if s.blocked != nil {
		return s.blocked
	}
	for i, part := range s.parts {
		if err := part.Send(ctx, func(piece []byte) error { return out.Write(round.KindPart, uint64(i), piece) }); err != nil {
			return err
		}
	}
	return s.eachSelected(func(g *groupCapture) error {
		return g.Removals(func(id queue.ID, piece []byte) error { return out.Write(round.KindRemoval, uint64(id), piece) })
	})
}

func (s *snapshot) sendAdditions(out *round.FrameWriter) error {
	for _, g := range s.groups {
		if !g.selected {
			g.Close()
			g.Capture = nil
		}
	}
	deadline, late := time.Now().Add(additionsLimit), false
	err := s.eachSelected(func(g *groupCapture) error {
		return g.Additions(func(id queue.ID, piece []byte) error {
			if late = time.Now().After(deadline); late {
				return errOutOfTime
			}
			return out.Write(round.KindAddition, uint64(id), piece)
		})
	})
	if late {
		return errOutOfTime
	}
	return err
}

func (s *snapshot) eachSelected(do func(*groupCapture) error) error {
	for _, g := range s.groups {
		if !g.selected {
			continue
		}
		if err := do(g); err != nil {
			return fmt.Errorf("queue group %d of the primary: %w", g.id, err)
		}
	}
	return nil
}
