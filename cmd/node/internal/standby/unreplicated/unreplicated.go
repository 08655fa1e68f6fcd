// Package unreplicated tells a fenced cluster how much of each queue its standby had received when it was promoted. A backup can then hold
// only the messages that never crossed. Ask runs on the fenced cluster, and Server on the new primary.
package unreplicated

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	maxPositions    = 1 << 24
	maxHistoryBytes = 4 << 20
	maxReadings     = 10
	maxInspections  = 64 // at a time, because the cut of an idle group waits for a heartbeat

	fullBackup = "take a full backup instead, which cannot be appended to queues that are in use"
)

var errMoving = errors.New("queues keep moving between the new primary's queue groups; try again when the moves have ended")

// request names the promotion that fenced the caller.
type request struct {
	Pair         string `json:"pair"`
	Generation   uint64 `json:"generation"`
	SwitchedOver bool   `json:"switched_over,omitempty"` // see pair.State.PromotedCopy
	History      bool   `json:"history,omitempty"`       // the caller can read the history; release 0.4.0 cannot

	Copy *standbyCopy `json:"copy,omitempty"` // asks for the flag intact
}

// The flags in header.Positions.
const (
	hasHistory = 1 << 63 // pair.Promotion.History follows the positions, in JSON
	intact     = 1 << 62 // the primary has lost nothing of request.Copy
)

// retainedCopy follows the history, in JSON. Release 0.5.0 neither sends nor reads it.
type retainedCopy struct {
	Index     uint64   `json:"index,omitempty"`      // see pair.Promotion.RetainedIndex
	Lost      bool     `json:"lost,omitempty"`       // the new primary may have lost any retained message
	NextQueue queue.ID `json:"next_queue,omitempty"` // see pair.Promotion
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
	Start(ctx context.Context, group, since uint64) (round.Capture, error)
}

// Meta is the part of meta.MirrorStore that a Server uses.
type Meta interface {
	RecoveryEpoch() uint64
	Lineage(earlier lineage.Point) (last lineage.Point, contained bool)
}

// Server serves standby.CallPositions. All fields but Empty are required.
type Server struct {
	Store  Store
	Groups Groups
	Meta   Meta
	// RecoveryEpochs returns a new map with the number of forced recoveries of each queue group, and so lists the groups.
	RecoveryEpochs func() map[uint64]uint64
	Unlisted       func() (recovered map[uint64]uint64, unproven []uint64) // see source.Config
	// Empty reports whether a queue group is not in use.
	Empty func(group uint64) bool
	// Moves returns the number of ended moves of each queue that has any, after a read barrier.
	Moves func(context.Context) (map[queue.ID]uint64, error)
	// Defined reports whether a queue is in this node's definitions.
	Defined func(queue.ID) bool
	// Feeders returns the queues that may have passed a copied message on to a queue that has lost messages, given the groups' positions.
	Feeders func([]round.QueuePosition) map[queue.ID]bool
	// LostRetained reports whether this cluster may have lost retained MQTT messages, given pair.Promotion.RetainedEntry.
	LostRetained func(context.Context, lineage.Point) (last lineage.Point, lost bool, err error)
}

// Serve handles one call, as standby.Link describes.
func (s Server) Serve(ctx context.Context, body io.Reader, response standby.Response) error {
	var r request
	if err := json.NewDecoder(io.LimitReader(body, maxHistoryBytes)).Decode(&r); err != nil {
		return fmt.Errorf("%w: %w", standby.ErrInvalid, err)
	}
	if r.Copy != nil {
		return s.serveStandby(ctx, r, response)
	}
	positions, promotion, err := s.positions(ctx, r)
	if err != nil {
		return err
	}
	h := header{promotion.RecoveryPoint.UnixMilli(), uint64(len(positions))}
	retained := retainedCopy{Index: promotion.RetainedIndex, NextQueue: queue.ID(promotion.NextQueue)}
	if r.History && len(promotion.History) > 0 {
		h.Positions |= hasHistory
		if _, retained.Lost, err = s.LostRetained(ctx, promotion.RetainedEntry); err != nil {
			return fmt.Errorf("read the state of the retained MQTT messages: %w", err)
		}
	}
	// The caller detects a response that breaks off, so write errors need no report.
	if binary.Write(response, binary.LittleEndian, h) == nil && binary.Write(response, binary.LittleEndian, positions) == nil &&
		h.Positions&hasHistory != 0 {
		_, _ = json.NewEncoder(response).Encode(promotion.History), json.NewEncoder(response).Encode(retained)
	}
	return nil
}

// serveStandby responds to a cluster that was fenced as a standby. There are no positions, because nothing was copied from it.
func (s Server) serveStandby(ctx context.Context, r request, response standby.Response) error {
	p, err := s.Store.Current(ctx)
	if err != nil {
		return err
	}
	h := header{RecoveryPoint: time.Time{}.UnixMilli()}
	if p.ReopenedInSwitchover(r.Pair, r.Generation) {
		if ok, err := s.isIntact(ctx, r.Copy); err != nil {
			return err
		} else if ok {
			h.Positions = intact
		}
	}
	_ = binary.Write(response, binary.LittleEndian, h) // the caller detects a response that breaks off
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
	found, err := s.promotedPositions(ctx)
	if err != nil {
		return nil, pair.Promotion{}, err
	}
	feeders := s.Feeders(found)
	for _, q := range found {
		if feeders[q.Queue] {
			q.Position = queue.Position{}
		}
		// A lower ID belongs to a queue from before the copy. A group can have an undefined queue if the meta group has gone back in time.
		// A held copy has numbers that the old primary may have used again since its forced recovery.
		if id := int64(q.Queue) - shift; id > 0 && s.Defined(q.Queue) && !slices.Contains(promotion.Held, uint64(id)) {
			positions = append(positions, position{queue.ID(id), q.Next, q.Scheduled, q.DeadLetter})
		}
	}
	p, err = s.Store.Current(ctx)
	if _, _, ok := p.PromotedCopy(r.Pair, r.Generation, r.SwitchedOver); err != nil || !ok { // a later promotion would have replaced the positions
		return nil, pair.Promotion{}, err
	}
	return positions, promotion, nil
}

// promotedPositions reads all groups until no move ends meanwhile. It could otherwise miss a queue in both of its groups, and two passes
// of a fail-back would then read different messages. A moving queue may be listed twice.
func (s Server) promotedPositions(ctx context.Context) ([]round.QueuePosition, error) {
	for range maxReadings {
		before, err := s.Moves(ctx)
		if err != nil {
			return nil, err
		}
		var all []round.QueuePosition
		for _, group := range s.groupsInUse() {
			found, err := s.Groups.PromotedPositions(ctx, group)
			if err != nil {
				return nil, fmt.Errorf("read the positions of queue group %d: %w", group, err)
			}
			all = append(all, found...)
		}
		if after, err := s.Moves(ctx); err != nil || maps.Equal(before, after) {
			return all, err
		}
	}
	return nil, errMoving
}

func (s Server) groupsInUse() []uint64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.RecoveryEpochs())), func(group uint64) bool { return s.Empty != nil && s.Empty(group) })
}

// Copied describes what the standby had received.
type Copied struct {
	Positions     map[queue.ID]queue.Position // by the fenced cluster's IDs; a missing queue was not copied, or has lost messages or was deleted
	RecoveryPoint time.Time                   // zero if the new primary has no positions
	Fenced        pair.State                  // the state of the fenced cluster when it asked
	// NothingToSave is set if the cluster was fenced as a standby, and its primary has confirmed that it has lost nothing of that copy.
	NothingToSave bool

	retained    retainedCopy
	history     map[uint64]lineage.Point     // see pair.Promotion
	dispensable map[uint64]bool              // see ExcuseEmptyGroups
	lowered     uint64                       // the sum of the lowered positions, plus 1 for each dropped one
	overlaps    map[queue.ID]standby.Overlap // of the queues with such a position
}

// drop distrusts a position, so that the whole queue is saved.
func (c *Copied) drop(id queue.ID) {
	delete(c.Positions, id)
	c.lowered++
}

// Retained selects the retained MQTT messages that the new primary may lack: those after an index in this cluster's log, and after a time.
func (c *Copied) Retained() (index uint64, stored time.Time) {
	const clockMargin = time.Minute // allows for the difference between the clocks of two clusters
	switch {
	case c.retained.Lost:
		return 0, time.Time{}
	case c.retained.Index > 0:
		return c.retained.Index, time.Time{}
	}
	return 0, c.RecoveryPoint.Add(-clockMargin)
}

// Ask returns the positions that the new primary reports for the given queues of this fenced cluster. It serves both backup --unreplicated
// and failback, which must then call AwaitFrozen and LimitIfDiverged.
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
	r := request{Pair: p.ID, Generation: p.Generation, SwitchedOver: p.SwitchedOver(), History: true, Copy: copyOf(&p)}
	if p.NeverServed() && r.Copy == nil { // the primary cannot tell whether it has lost messages, so whole queues are saved
		return Copied{Fenced: p}, nil
	}
	copied, err := call(ctx, caller, p.Peer, r, queues)
	if err != nil {
		return Copied{}, fmt.Errorf("the new primary did not report which messages it has: %w; "+
			"start any of its nodes that are down, and try again; only if it cannot be repaired, %s", err, fullBackup)
	}
	copied.Fenced, copied.NothingToSave = p, copied.NothingToSave && r.Copy != nil
	return copied, nil
}

func call(ctx context.Context, caller standby.Caller, peer pair.Peer, r request, queues []queue.ID) (Copied, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return Copied{}, err
	}
	response, err := caller.Call(ctx, peer, standby.CallPositions, body)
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
	withHistory, isIntact := h.Positions&hasHistory != 0, h.Positions&intact != 0
	if h.Positions &^= hasHistory | intact; h.Positions > maxPositions {
		return Copied{}, fmt.Errorf("%w: %d positions exceed the limit of %d", round.ErrMalformed, h.Positions, maxPositions)
	}
	wanted := xmaps.SetOf(queues)
	copied := Copied{Positions: make(map[queue.ID]queue.Position), RecoveryPoint: time.UnixMilli(h.RecoveryPoint), NothingToSave: isIntact}
	for range h.Positions {
		var p position
		if err := binary.Read(r, binary.LittleEndian, &p); err != nil {
			return Copied{}, fmt.Errorf("read the response: %w", err)
		}
		if other, twice := copied.Positions[p.Queue]; twice { // only one group serves the queue, and it may have the shorter copy
			p.Next, p.Scheduled, p.DeadLetter = min(p.Next, other.Next), min(p.Scheduled, other.Scheduled), min(p.DeadLetter, other.DeadLetter)
		}
		if wanted[p.Queue] {
			copied.Positions[p.Queue] = queue.Position{Next: p.Next, Scheduled: p.Scheduled, DeadLetter: p.DeadLetter}
		}
	}
	for id, p := range copied.Positions {
		if p.Next == 0 { // see queue.Queue.PromotedPosition
			copied.drop(id)
		}
	}
	if withHistory {
		values := json.NewDecoder(io.LimitReader(r, maxHistoryBytes))
		err := values.Decode(&copied.history)
		if err == nil {
			if err = values.Decode(&copied.retained); err == io.EOF { // the link reports a response that breaks off differently
				err = nil
			}
		}
		if err != nil {
			return Copied{}, fmt.Errorf("read the response: %w", err)
		}
	}
	return copied, nil
}
