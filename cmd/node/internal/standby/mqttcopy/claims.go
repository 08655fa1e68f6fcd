package mqttcopy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

// claims is the round.Part for the open claims of shared subscriptions. They are short-lived, and a forced promotion forgets them, so only
// a frozen primary sends them. A piece is a batch with one queue.MirrorClaims. The first one removes the standby's claims.
type claims struct{ cfg *Config }

// claimChanges reads the claims while it sends them, because a frozen primary does not change them.
type claimChanges struct {
	cfg    *Config
	frozen bool
}

type claimCopy struct {
	cfg     *Config
	pair    pair.State
	applied int // the number of claims in this round
}

// maxClaims bounds what a faulty primary can make the standby store.
const maxClaims = 1 << 20

// Read implements round.Part.
func (c claims) Read(_ context.Context, p pair.State, _ []byte) (round.PartChanges, error) {
	return claimChanges{c.cfg, p.Frozen}, nil
}

// Copy implements round.Part.
func (c claims) Copy(p pair.State) round.PartCopy { return &claimCopy{cfg: c.cfg, pair: p} }

// Send implements round.PartChanges.
func (c claimChanges) Send(ctx context.Context, emit func([]byte) error) error {
	if !c.frozen {
		return nil
	}
	if err := emit(queue.EncodeCommands(queue.MirrorClaims{})); err != nil {
		return err
	}
	for _, group := range c.cfg.groups() {
		response, err := c.cfg.Store.Scan(ctx, group, []byte{scanClaims})
		if err != nil {
			return fmt.Errorf("read the claims of MQTT shared subscriptions: %w", err)
		}
		for r := varint.NewReader(response); r.Len() > 0; {
			if err := emit(r.Bytes()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (claimChanges) Close() {}

func listClaims(log Log) (response []byte) {
	var commands []queue.MirrorClaims
	log.Locked(func(s *queue.State) {
		commands = slices.DeleteFunc(s.OpenClaims(), func(c queue.MirrorClaims) bool {
			r, _ := s.Relocation(c.Queue)
			return !r.Phase.Serves() // the copy of a canceled move has outdated claims
		})
	})
	for _, c := range commands {
		response = varint.AppendString(response, string(queue.EncodeCommands(c)))
	}
	return response
}

// Cursor implements round.PartCopy.
func (*claimCopy) Cursor(context.Context) ([]byte, error) { return nil, nil }

// Finish implements round.PartCopy.
func (*claimCopy) Finish(context.Context) error { return nil }

// Apply implements round.PartCopy.
func (c *claimCopy) Apply(ctx context.Context, piece []byte) error {
	command, ok := decodeClaims(piece)
	if c.applied += len(command.Claims); !ok || c.applied > maxClaims {
		return fmt.Errorf("%w: the claims of MQTT shared subscriptions", round.ErrMalformed)
	}
	if command.Queue != 0 {
		command.Queue += queue.ID(c.pair.Shift)
		if group := c.cfg.GroupOf(command.Queue); group != 0 {
			return c.commit(ctx, group, command)
		}
		return nil // the primary has deleted the queue, but its group has not removed it yet
	}
	c.applied = 0
	for _, group := range c.cfg.groups() {
		if err := c.commit(ctx, group, command); err != nil {
			return err
		}
	}
	return nil
}

func decodeClaims(piece []byte) (c queue.MirrorClaims, ok bool) {
	if len(piece) > round.PieceBytes {
		return c, false
	}
	if commands, err := queue.Decode(piece); err == nil && len(commands) == 1 {
		c, ok = commands[0].(queue.MirrorClaims)
	}
	return c, ok
}

func (c *claimCopy) commit(ctx context.Context, group uint64, command queue.MirrorClaims) error {
	err := c.cfg.commit(ctx, group, queue.EncodeCommands(queue.Mirroring{Epoch: c.pair.Epoch}, command))
	if err != nil {
		return fmt.Errorf("copy the claims of MQTT shared subscriptions: %w", err)
	}
	return nil
}

func (cfg *Config) groups() []uint64 { return slices.Sorted(maps.Keys(cfg.RecoveryEpochs())) }
