package setsync

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

// maxHeldBytes is the size at which Read stops gathering changes. It is checked after each Selection.
const maxHeldBytes = 32 << 20

var (
	errUnknownSum = errors.New("this node of the primary does not know what the standby has; the next round compares everything")
	errMore       = errors.New("there are too many changes for one round; the next round continues")
)

// sender implements round.PartChanges.
type sender struct {
	part   *Part
	pair   pair.State
	sum    uint64 // the sum of the standby's digests
	theirs *Table // the standby's digests; nil if unknown

	// The remaining fields hold the changes that were read before the cut.
	pieces [][]byte
	more   bool
	memory *budget.Account
}

// Read implements round.Part.
func (p *Part) Read(ctx context.Context, state pair.State, cursor []byte) (round.PartChanges, error) {
	s := &sender{part: p, pair: state}
	if !s.readCursor(cursor) {
		return nil, fmt.Errorf("%w: the cursor of %s", round.ErrMalformed, p.cfg.Name)
	}
	if p.cfg.AfterCut {
		return s, nil
	}
	// The pieces count as long-lived data. As traffic, they could block the round's own reads of messages.
	s.memory = p.cfg.Memory.Account(budget.Definitions, "")
	held := 0
	err := s.produce(ctx, func(piece []byte) error {
		if piece[0] == pieceBegin && held >= maxHeldBytes {
			return errMore
		}
		held += len(piece)
		s.memory.Charge(int64(len(piece)))
		s.pieces = append(s.pieces, slices.Clone(piece))
		return nil
	})
	if s.more = errors.Is(err, errMore); err != nil && !s.more {
		s.Close()
		return nil, s.describe(err)
	}
	return s, nil
}

func (s *sender) readCursor(cursor []byte) bool {
	r := varint.NewReader(cursor)
	switch r.Byte() {
	case cursorTable:
		s.theirs = ReadTable(&r)
		s.sum = s.theirs.sum
	case cursorSum:
		s.sum = r.Uint64()
		if sent := s.part.sent.Load(); sent != nil && sent.sum == s.sum {
			s.theirs = sent
		}
	default:
		return false
	}
	return r.Done()
}

// Send implements round.PartChanges.
func (s *sender) Send(ctx context.Context, emit func(piece []byte) error) error {
	if s.part.cfg.AfterCut {
		return s.describe(s.produce(ctx, emit))
	}
	for _, piece := range s.pieces {
		if err := emit(piece); err != nil {
			return err
		}
	}
	if s.more {
		return s.describe(errMore)
	}
	return nil
}

// ReadBeforeCut reports whether Send only emits what Read has gathered.
func (s *sender) ReadBeforeCut() bool { return !s.part.cfg.AfterCut }

// Close implements round.PartChanges.
func (s *sender) Close() { s.memory.Close() }

func (s *sender) describe(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("send %s: %w", s.part.cfg.Name, err)
}

// produce reads the buckets that differ, and emits their pieces.
func (s *sender) produce(ctx context.Context, emit func([]byte) error) error {
	view, err := s.part.cfg.Store.View(ctx, s.pair)
	if err != nil {
		return err
	}
	ours, err := view.Digests(ctx)
	switch {
	case err != nil:
		return err
	case ours.sum == s.sum:
		s.part.sent.Store(ours)
		return nil
	case s.theirs == nil:
		return errUnknownSum
	}
	result := s.theirs
	for buckets := range ours.Differences(s.theirs) {
		sent, err := s.produceBuckets(ctx, view, buckets, emit)
		if err != nil {
			return err
		}
		result = result.Replace(buckets, sent)
	}
	s.part.sent.Store(result)
	return emit(binary.LittleEndian.AppendUint64([]byte{pieceSum}, result.sum))
}

// produceBuckets returns the digests of what it has emitted. The set may have changed since View.Digests.
func (s *sender) produceBuckets(ctx context.Context, view View, buckets *Selection, emit func([]byte) error) (*Table, error) {
	if err := emit(buckets.Append([]byte{pieceBegin})); err != nil {
		return nil, err
	}
	sent, piece := new(Table), []byte{pieceItems}
	err := view.Scan(ctx, buckets, func(item Item) error {
		if len(piece) > 1 && len(piece)+len(item.Key)+len(item.Value) > round.PieceBytes {
			if err := emit(piece); err != nil {
				return err
			}
			piece = piece[:1]
		}
		piece = item.Append(piece)
		sent.Add(Bucket(item.Key), Hash(s.pair.ID, item))
		return nil
	})
	if err == nil && len(piece) > 1 {
		err = emit(piece)
	}
	if err != nil {
		return nil, err
	}
	return sent, emit([]byte{pieceEnd})
}
