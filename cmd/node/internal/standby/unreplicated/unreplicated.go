// Package unreplicated tells a fenced cluster how much of each queue its standby had received when it was promoted. A backup can then hold
// only the messages that never crossed. Ask runs on the fenced cluster, and Server on the new primary.
package unreplicated

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/standby/round"
)

const (
	maxRequestBytes = 1 << 10
	maxPositions    = 1 << 24
	maxHistoryBytes = 4 << 20

	fullBackup = "take a full backup instead, which cannot be appended to queues that are in use"
)

// request names the promotion that fenced the caller.
type request struct {
	Pair         string `json:"pair"`
	Generation   uint64 `json:"generation"`
	SwitchedOver bool   `json:"switched_over,omitempty"` // see pair.State.PromotedCopy
	History      bool   `json:"history,omitempty"`       // the caller can read the history; release 0.4.0 cannot
}

// hasHistory is set in header.Positions if pair.Promotion.History follows the positions, in JSON.
const hasHistory = 1 << 63

// The response is a header and its positions, in little-endian byte order.
type (
	header struct {
		RecoveryPoint int64 // Unix milliseconds
		Positions     uint64
	}
	position struct {
		Queue                       queue.ID // in the fenced cluster
		Next, Scheduled, DeadLetter uint64
	}
)

// Store reads the cluster's pair state. It is part of standby.Store.
type Store interface {
	Current(ctx context.Context) (pair.State, error)
}

// Groups is the part of round.Groups that a Server uses.
type Groups interface {
	PromotedPositions(ctx context.Context, group uint64) ([]round.QueuePosition, error)
}

// Server serves standby.CallPositions. All fields are required.
type Server struct {
	Store    Store
	Groups   Groups
	GroupIDs func() []uint64
}

// Serve handles one call, as standby.Link describes.
func (s Server) Serve(ctx context.Context, body io.Reader, response standby.Response) error {
	var r request
	if err := json.NewDecoder(io.LimitReader(body, maxRequestBytes)).Decode(&r); err != nil {
		return fmt.Errorf("%w: %w", standby.ErrInvalid, err)
	}
	positions, promotion, err := s.positions(ctx, r)
	if err != nil {
		return err
	}
	h := header{promotion.RecoveryPoint.UnixMilli(), uint64(len(positions))}
	if r.History && len(promotion.History) > 0 {
		h.Positions |= hasHistory
	}
	// The caller detects a response that breaks off, so write errors need no report.
	if binary.Write(response, binary.LittleEndian, h) == nil && binary.Write(response, binary.LittleEndian, positions) == nil &&
		h.Positions&hasHistory != 0 {
		_ = json.NewEncoder(response).Encode(promotion.History)
	}
	return nil
}

// positions returns the promotion that r names, and its positions. It returns neither if this cluster does not have
// them. The caller then saves whole queues, which repeats messages but loses none.
func (s Server) positions(ctx context.Context, r request) (positions []position, promotion pair.Promotion, err error) {
	p, err := s.Store.Current(ctx)
	shift, promotion, ok := p.PromotedCopy(r.Pair, r.Generation, r.SwitchedOver)
	if err != nil || !ok {
		return nil, pair.Promotion{}, err
	}
	for _, group := range s.GroupIDs() {
		found, err := s.Groups.PromotedPositions(ctx, group)
		if err != nil {
			return nil, pair.Promotion{}, fmt.Errorf("read the positions of queue group %d: %w", group, err)
		}
		for _, q := range found {
			if id := int64(q.Queue) - shift; id > 0 { // a lower ID belongs to a queue from before the copy
				positions = append(positions, position{queue.ID(id), q.Next, q.Scheduled, q.DeadLetter})
			}
		}
	}
	p, err = s.Store.Current(ctx)
	if _, _, ok := p.PromotedCopy(r.Pair, r.Generation, r.SwitchedOver); err != nil || !ok { // a later promotion would have replaced the positions
		return nil, pair.Promotion{}, err
	}
	return positions, promotion, nil
}

// Copied describes what the standby had received.
type Copied struct {
	Positions     map[queue.ID]queue.Position // by the fenced cluster's IDs; a queue that is missing was not copied, or was deleted since
	RecoveryPoint time.Time                   // zero if the new primary has no positions
	Fenced        pair.State                  // the state of the fenced cluster when it asked

	history map[uint64]lineage.Point // see pair.Promotion
	lowered uint64                   // the sum of the positions that LimitToSharedHistory has lowered
}

// Ask returns the positions that the new primary reports for the given queues of this fenced cluster. It serves both backup --unreplicated
// and failback, which must then call AwaitFrozen and LimitToSharedHistory.
func Ask(ctx context.Context, store Store, caller standby.Caller, queues []queue.ID) (Copied, error) {
	p, err := store.Current(ctx)
	if err != nil {
		return Copied{}, err
	}
	if p.Role != pair.Fenced {
		return Copied{}, standby.Conflict("%w, or %s", p.CheckFenced(), fullBackup)
	}
	if err := p.CheckFenced(); err != nil {
		return Copied{}, standby.Conflict("%w", err)
	}
	if p.NeverServed() {
		return Copied{Fenced: p}, nil
	}
	copied, err := call(ctx, caller, &p, queues)
	if err != nil {
		return Copied{}, fmt.Errorf("cannot learn from the new primary which messages it has: %w; if that cannot be fixed, %s", err, fullBackup)
	}
	copied.Fenced = p
	return copied, nil
}

func call(ctx context.Context, caller standby.Caller, p *pair.State, queues []queue.ID) (Copied, error) {
	body, err := json.Marshal(request{p.ID, p.Generation, p.SwitchedOver(), true})
	if err != nil {
		return Copied{}, err
	}
	response, err := caller.Call(ctx, p.Peer, standby.CallPositions, body)
	if err != nil {
		return Copied{}, err
	}
	defer response.Close()
	return decode(bufio.NewReader(response), queues)
}

// decode keeps only the positions of the given queues, so the peer cannot determine how much memory it takes.
func decode(r io.Reader, queues []queue.ID) (Copied, error) {
	var h header
	if err := binary.Read(r, binary.LittleEndian, &h); err != nil {
		return Copied{}, fmt.Errorf("read the response: %w", err)
	}
	withHistory := h.Positions&hasHistory != 0
	if h.Positions &^= hasHistory; h.Positions > maxPositions {
		return Copied{}, fmt.Errorf("%w: %d positions exceed the limit of %d", round.ErrMalformed, h.Positions, maxPositions)
	}
	wanted := make(map[queue.ID]bool, len(queues))
	for _, id := range queues {
		wanted[id] = true
	}
	copied := Copied{Positions: make(map[queue.ID]queue.Position), RecoveryPoint: time.UnixMilli(h.RecoveryPoint)}
	for range h.Positions {
		var p position
		if err := binary.Read(r, binary.LittleEndian, &p); err != nil {
			return Copied{}, fmt.Errorf("read the response: %w", err)
		}
		if wanted[p.Queue] {
			copied.Positions[p.Queue] = queue.Position{Next: p.Next, Scheduled: p.Scheduled, DeadLetter: p.DeadLetter}
		}
	}
	if withHistory {
		if err := json.NewDecoder(io.LimitReader(r, maxHistoryBytes)).Decode(&copied.history); err != nil {
			return Copied{}, fmt.Errorf("read the response: %w", err)
		}
	}
	return copied, nil
}
