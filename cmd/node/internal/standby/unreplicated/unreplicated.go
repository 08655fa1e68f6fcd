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
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/standby/round"
)

const (
	maxRequestBytes = 1 << 10
	maxPositions    = 1 << 24

	fullBackup = "take a full backup instead"
)

// request names the promotion that fenced the caller.
type request struct {
	Pair       string `json:"pair"`
	Generation uint64 `json:"generation"`
}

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
	p, err := s.promoted(ctx, r)
	if err != nil {
		return err
	}
	var positions []position
	for _, group := range s.GroupIDs() {
		found, err := s.Groups.PromotedPositions(ctx, group)
		if err != nil {
			return fmt.Errorf("read the positions of queue group %d: %w", group, err)
		}
		for _, q := range found {
			if id := int64(q.Queue) - p.Shift; id > 0 { // a lower ID belongs to a queue from before the copy
				positions = append(positions, position{queue.ID(id), q.Next, q.Scheduled, q.DeadLetter})
			}
		}
	}
	if _, err := s.promoted(ctx, r); err != nil { // a later promotion would have replaced the positions
		return err
	}
	// The caller detects a response that breaks off, so write errors need no report.
	if binary.Write(response, binary.LittleEndian, header{p.Promotion.RecoveryPoint.UnixMilli(), uint64(len(positions))}) == nil {
		_ = binary.Write(response, binary.LittleEndian, positions)
	}
	return nil
}

// promoted returns the cluster's state if it became the primary by the forced promotion that r names.
func (s Server) promoted(ctx context.Context, r request) (pair.State, error) {
	p, err := s.Store.Current(ctx)
	var reason string
	switch {
	case err != nil:
		return p, err
	case p.Role == pair.None || p.ID != r.Pair:
		reason = "the other cluster no longer belongs to this pair"
	case p.Role != pair.Primary || p.Generation != r.Generation:
		reason = fmt.Sprintf("the other cluster is not the primary of generation %d", r.Generation)
	case !p.Promotion.Forced || !p.Promotion.FromStandby:
		reason = "the other cluster did not become the primary by the forced promotion of a standby"
	default:
		return p, nil
	}
	return p, fmt.Errorf("%w: %s", standby.ErrConflict, reason)
}

// Copied describes what the standby had received.
type Copied struct {
	Positions     map[queue.ID]queue.Position // by the fenced cluster's IDs; a queue that is missing was not copied, or was deleted since
	RecoveryPoint time.Time
}

// Ask returns the positions that the new primary reports for the given queues of this fenced cluster.
func Ask(ctx context.Context, store Store, caller standby.Caller, queues []queue.ID) (Copied, error) {
	p, err := store.Current(ctx)
	if err != nil {
		return Copied{}, err
	}
	if p.Role != pair.Fenced {
		return Copied{}, fmt.Errorf("%w: only a fenced cluster has unreplicated messages, and this one is not fenced; "+
			"run the command on the old primary once standby_status shows it as fenced, or %s", standby.ErrConflict, fullBackup)
	}
	copied, err := call(ctx, caller, &p, queues)
	if err != nil {
		return Copied{}, fmt.Errorf("cannot learn from the new primary which messages it has: %w; if that cannot be fixed, %s", err, fullBackup)
	}
	return copied, nil
}

func call(ctx context.Context, caller standby.Caller, p *pair.State, queues []queue.ID) (Copied, error) {
	body, err := json.Marshal(request{p.ID, p.Generation})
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
	if h.Positions > maxPositions {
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
	return copied, nil
}
