package round

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

// Ask begins the standby's request for a round.
type Ask struct {
	Pair       string `json:"pair"`
	Generation uint64 `json:"generation"`
	Level      uint64 `json:"level"`
	Report     Report `json:"report"`
	// ReportOnly asks for no round. A standby that has stopped uses it to tell the primary.
	ReportOnly bool `json:"report_only,omitempty"`

	Definitions string `json:"definitions,omitempty"` // the Export.Digest that the standby has
	// Since has the index of each of the primary's groups at the start of the last complete round. Key 0 is the meta group.
	Since map[uint64]uint64 `json:"since,omitempty"`
	// History is pair.Progress.History. A primary that does not have all these entries responds with no Header.History and no data.
	History map[uint64]lineage.Point `json:"history,omitempty"`
	// Early asks for a round without additions. A primary below level 6 ignores it.
	Early Early `json:"early,omitempty"`

	// A primary below level 7 ignores these fields. RecoveryEpochs is pair.Progress.RecoveryEpochs, and Omit lists the queues whose copies
	// cannot or must not change.
	RecoveryEpochs map[uint64]uint64 `json:"recovery_epochs,omitempty"`
	Omit           []uint64          `json:"omit,omitempty"`

	// Token names the standby's positions as of this request. If Base is not empty, the request has only the positions that have changed
	// since the request with that token.
	Token string `json:"token,omitempty"`
	Base  string `json:"base,omitempty"`
}

// Early selects removals that a standby without disk space or memory applies before the additions.
type Early uint8

// The values of Early.
const (
	NotEarly       Early = iota // an ordinary round
	EarlyRetention              // what retention has removed from streams
	EarlyAll                    // also settled messages and deleted queues
)

// Report is the standby's progress, for the primary's status.
type Report struct {
	Copied    bool        `json:"copied,omitempty"`
	Point     time.Time   `json:"point,omitzero"` // the Header.At of the last complete round; zero if there was none since a switchover
	BytesLeft *uint64     `json:"bytes_left,omitempty"`
	Error     string      `json:"error,omitempty"`
	Stopped   bool        `json:"stopped,omitempty"`
	GivenUp   bool        `json:"given_up,omitempty"`
	Behind    pair.Behind `json:"behind,omitzero"`
	// RecoveryEpochs are those of the standby's own groups, which the primary needs if the roles are reversed.
	RecoveryEpochs map[uint64]uint64 `json:"recovery_epochs,omitempty"`
}

// Request is a whole request for a round.
type Request struct {
	Ask
	Positions []QueuePosition // with the primary's queue IDs
	Cursors   [][]byte        // by the index of the Part
}

// Header begins the response.
type Header struct {
	// Resend means that the primary's node does not have the positions that Ask.Base names. The response has nothing else.
	Resend bool `json:"resend,omitempty"`

	At time.Time `json:"at,omitzero"` // when the primary began to read the round, in its own time
	// Indexes is the next Ask.Since if the round is completed.
	Indexes        map[uint64]uint64 `json:"indexes,omitempty"`
	RecoveryEpochs map[uint64]uint64 `json:"recovery_epochs,omitempty"` // by group; key 0 is the meta group
	Definitions    string            `json:"definitions,omitempty"`     // the Export.Digest
	Bytes          uint64            `json:"bytes,omitempty"`           // approximate size of the additions
	// Final is the attempt of a switchover for which the primary was frozen throughout the round.
	Final uint64 `json:"final,omitempty"`

	// A primary sets the remaining fields from level 6.
	History      map[uint64]lineage.Point `json:"history,omitempty"` // the last entry of each group at the cut; key 0 is the meta group
	LostRetained uint64                   `json:"lost_retained,omitempty"`
	Stored       *uint64                  `json:"stored,omitempty"`        // the size of all its messages, counted once per queue
	Shared       uint64                   `json:"shared,omitempty"`        // see Backlog.Shared
	TieredCopied uint64                   `json:"tiered_copied,omitempty"` // the part of Stored in tiered streams that the standby already has
	Early        Early                    `json:"early,omitempty"`         // the round has only definitions and these removals

	// Confines means that the primary has left out the queues in Ask.Omit and in the lists below, so that a queue group's failure or
	// forced recovery need not stop the standby. It needs level 7.
	Confines    bool     `json:"confines,omitempty"`
	Partial     bool     `json:"partial,omitempty"`     // the round lacks a queue, or a group that is in use
	Unavailable []uint64 `json:"unavailable,omitempty"` // the queues whose group has not responded
	Recovered   []uint64 `json:"recovered,omitempty"`   // the queues that a forced recovery since Ask.RecoveryEpochs has affected
	PassedOn    []uint64 `json:"passed_on,omitempty"`   // in a partial round; see Cut.PassedOn
	Rerouted    bool     `json:"rerouted,omitempty"`    // a route may have been removed since Ask.Since, even one that no round has copied

	RetainedIndex uint64 `json:"retained_index,omitempty"` // the next pair.Progress.RetainedIndex if the round is completed; needs level 7
}

// NoRetained is a Header.RetainedIndex that precedes every retained message. Unlike 0, it does not mean that the index is unknown.
const NoRetained = 1

// End is the last frame of a request or a response.
type End struct {
	// Complete means that the response had all additions, parts and removals.
	Complete bool `json:"complete,omitempty"`
	// Error says why a response is incomplete. It is empty if the round only ran out of time.
	Error    string `json:"error,omitempty"`
	Diverged bool   `json:"diverged,omitempty"` // the error is ErrDiverged
}

const (
	// maxRequestBytes limits the memory of a decoded request. It is enough for about two million queues.
	maxRequestBytes = 256 << 20
	// PositionBytes estimates the memory of one position in a map, without its Rest.
	PositionBytes = 96
	maxParts      = 16
)

// WriteRequest writes a request as one stream.
func (w *FrameWriter) WriteRequest(to io.Writer, r *Request) error {
	if err := w.Begin(to); err != nil {
		return err
	}
	if err := w.WriteJSON(KindAsk, r.Ask); err != nil {
		return err
	}
	var data []byte
	for i, p := range r.Positions {
		data = varint.AppendUvarints(data, uint64(p.Queue), p.Next, p.Scheduled, p.DeadLetter, uint64(len(p.Rest)))
		if data = append(data, p.Rest...); len(data) < PieceBytes && i < len(r.Positions)-1 {
			continue
		}
		if err := w.Write(KindPositions, 0, data); err != nil {
			return err
		}
		data = data[:0]
	}
	for i, cursor := range r.Cursors {
		if err := w.Write(KindCursor, uint64(i), cursor); err != nil {
			return err
		}
	}
	return w.End(End{Complete: true})
}

// ReadRequest reads a request. It calls reserve with the size of each portion before keeping it.
func (r *FrameReader) ReadRequest(ctx context.Context, from io.Reader, reserve func(bytes int64) error) (*Request, error) {
	defer r.Release()
	if err := r.Begin(from); err != nil {
		return nil, err
	}
	request := new(Request)
	f, err := r.Next(ctx, KindAsk)
	if err == nil {
		err = f.JSON(KindAsk, &request.Ask)
	}
	for total := int64(0); err == nil; {
		if f, err = r.Next(ctx, KindCursor); err != nil || f.Kind == KindEnd {
			break
		}
		size := decodedSize(f)
		if total += size; total > maxRequestBytes {
			return nil, fmt.Errorf("%w: the request exceeds %d bytes", ErrMalformed, maxRequestBytes)
		}
		if err = reserve(size); err == nil {
			err = request.add(f)
		}
	}
	if err != nil {
		return nil, err
	}
	return request, nil
}

// decodedSize returns about the memory that a frame of a request takes once it is decoded.
func decodedSize(f Frame) int64 {
	size := int64(len(f.Data)) + PositionBytes
	for in := varint.NewReader(f.Data); f.Kind == KindPositions && in.Len() > 0; size += PositionBytes {
		readPosition(&in)
	}
	return size
}

func (r *Request) add(f Frame) error {
	if f.Kind == KindCursor && f.Key == uint64(len(r.Cursors)) && f.Key < maxParts {
		r.Cursors = append(r.Cursors, slices.Clone(f.Data))
		return nil
	}
	if f.Kind != KindPositions {
		return fmt.Errorf("%w: unexpected frame of kind %d with key %d", ErrMalformed, f.Kind, f.Key)
	}
	for in := varint.NewReader(f.Data); in.Len() > 0; {
		p := readPosition(&in)
		if in.Failed() {
			return fmt.Errorf("%w: a queue's position is cut off", ErrMalformed)
		}
		p.Rest = append([]byte(nil), p.Rest...)
		r.Positions = append(r.Positions, p)
	}
	return nil
}

func readPosition(in *varint.Reader) QueuePosition {
	return QueuePosition{
		Queue:    queue.ID(in.Uvarint()),
		Position: queue.Position{Next: in.Uvarint(), Scheduled: in.Uvarint(), DeadLetter: in.Uvarint(), Rest: in.Bytes()},
	}
}
