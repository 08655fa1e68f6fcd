package source

import (
	"context"
	"errors"
	"io"
	"maps"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby"
)

// session holds what consecutive requests of a standby share. One request uses it at a time.
type session struct {
	in     round.FrameReader
	out    round.FrameWriter
	memory *budget.Account // the codecs and the positions

	token     string // names the positions
	positions map[queue.ID]queue.Position
	bytes     int64 // memory of the positions
}

func newSession(memory *budget.Budget) *session {
	s := &session{memory: memory.Account(budget.Caches, ""), in: round.FrameReader{Memory: memory.Account(budget.Receiving, "")}}
	s.memory.Set(round.CodecBytes)
	return s
}

func (s *session) close() {
	s.memory.Close()
	s.in.Memory.Close()
}

var errNoMemory = errors.New("this node has no memory for the standby's request")

func (s *session) read(ctx context.Context, body io.Reader) (*round.Request, error) {
	defer s.in.Memory.Set(0)
	return s.in.ReadRequest(ctx, body, func(bytes int64) error {
		if !s.in.Memory.TryAcquire(bytes) { // waiting while holding the earlier portions could deadlock
			return errNoMemory
		}
		return nil
	})
}

// update applies the positions of a request. It returns false if they extend other positions than the session has.
func (s *session) update(r *round.Request) bool {
	switch r.Base {
	case "":
		s.positions, s.bytes = make(map[queue.ID]queue.Position, len(r.Positions)), 0
	case s.token:
	default:
		return false
	}
	for _, p := range r.Positions {
		if old, known := s.positions[p.Queue]; known {
			s.bytes -= sizeOf(old)
		}
		s.positions[p.Queue] = p.Position
		s.bytes += sizeOf(p.Position)
	}
	s.token, r.Positions = r.Token, nil
	s.memory.Set(round.CodecBytes + s.bytes)
	return true
}

func sizeOf(p queue.Position) int64 { return round.PositionBytes + int64(len(p.Rest)) }

// prune forgets the positions of deleted queues.
func (s *session) prune(defined map[queue.ID]uint64) {
	if len(s.positions) <= len(defined) {
		return
	}
	maps.DeleteFunc(s.positions, func(id queue.ID, p queue.Position) bool {
		_, exists := defined[id]
		if !exists {
			s.bytes -= sizeOf(p)
		}
		return !exists
	})
}

func (s *session) respondEmpty(response standby.Response, h round.Header) error {
	if err := s.out.Begin(response); err != nil {
		return err
	}
	if err := s.out.WriteJSON(round.KindHeader, h); err != nil {
		return err
	}
	return s.out.End(round.End{})
}
