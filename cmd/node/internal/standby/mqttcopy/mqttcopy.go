// Package mqttcopy copies MQTT sessions and retained messages to a warm standby, as two sets of package setsync. Wills are not copied.
//
// Each side caches its digests. A round in which a set has changed examines all of its keys in memory, but reads only the retained
// messages of the changed buckets from the log. A process reads all retained messages once, in its first round.
package mqttcopy

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/node/internal/standby/setsync"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/varint"
)

// Store is the cluster's MQTT state. It is implemented by retained.Store.
type Store interface {
	Read(read func(*mqttstate.State))
	Limits() mqttstate.Limits
	// Mirror applies a command in the meta group of a standby, in the given epoch.
	Mirror(ctx context.Context, epoch uint64, c mqttstate.Command) error
	// Placement chooses a queue group for the retained messages.
	Placement() mqttstate.MoveRetained
	// Scan calls ServeScan on the leader of a queue group.
	Scan(ctx context.Context, group uint64, request []byte) ([]byte, error)
	Ledger() queue.RetainedLedger
}

// Config holds the dependencies. All but Memory are required.
type Config struct {
	Store Store
	// Current passes a read barrier of the meta group.
	Current  func(context.Context) error
	HasVHost func(name string) bool
	// GroupOf returns the group of a queue, or 0 if there is none.
	GroupOf func(queue.ID) uint64
	// Unfinished is mqttstate.FlowStore.Unfinished.
	Unfinished func(ctx context.Context, group uint64) ([]queue.FlowRecord, error)
	// RecoveryEpochs returns the recovery epoch of each queue group that is in use.
	RecoveryEpochs func() map[uint64]uint64
	// Propose is round.Groups.Propose.
	Propose func(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error)
	Memory  *budget.Budget
}

// New returns the parts for sessions, for retained messages, and for the claims of shared subscriptions.
func New(cfg Config) []round.Part {
	return []round.Part{
		setsync.New(setsync.Config{Name: "MQTT sessions", Store: &sessions{cfg: &cfg}, Memory: cfg.Memory}),
		setsync.New(setsync.Config{Name: "retained MQTT messages", Store: &retained{cfg: &cfg}, AfterCut: true, Memory: cfg.Memory}),
		claims{&cfg},
	}
}

// appendKey appends the key of a session or a retained message. The name is a client ID or a topic.
func appendKey(dst []byte, vhost, name string) []byte {
	return append(varint.AppendString(dst, vhost), name...)
}

func parseKey(key []byte) (vhost, name string, err error) {
	r := varint.NewStrictReader(key)
	vhost = string(r.Bytes())
	if r.Failed() {
		return "", "", round.ErrMalformed
	}
	return vhost, string(r.Rest()), nil
}

// checkFit returns an error if the memory budget has no room for more long-lived data.
func (cfg *Config) checkFit(use budget.Use, bytes int) error {
	if bytes == 0 {
		return nil
	}
	memory := cfg.Memory.Account(use, "")
	defer memory.Close()
	if err := memory.CheckFit(int64(bytes)); err != nil {
		return fmt.Errorf("the standby needs more memory: %w", err)
	}
	return nil
}

// commit commits a batch that consists of queue.Mirroring and one other command.
func (cfg *Config) commit(ctx context.Context, group uint64, batch []byte) error {
	memory := cfg.Memory.Account(budget.Publishing, "")
	defer memory.Close()
	memory.Charge(int64(len(batch)))
	results, err := cfg.Propose(ctx, group, batch)
	switch {
	case err != nil:
		return err
	case len(results) < 2 || results[0].Status != queue.Applied:
		return fmt.Errorf("queue group %d is not frozen in the follower's epoch; the next round tries again", group)
	case results[1].Status != queue.Applied:
		return fmt.Errorf("queue group %d refused the changes with status %q; the next round tries again", group, results[1].Status)
	}
	return nil
}

func malformed(cause error) error { return fmt.Errorf("%w: %w", round.ErrMalformed, cause) }
