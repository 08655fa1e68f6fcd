package worker

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/warrenmq/warren/broker/workerstate"
)

// Handle is a worker's interface to the supervisor during one attempt. It is safe for concurrent use.
type Handle struct {
	logger  *slog.Logger
	running func()
	save    func(ctx context.Context, checkpoint []byte) error

	mu         sync.Mutex
	started    bool
	cleanedUp  bool
	observe    func() Stats
	checkpoint []byte
}

// NewTestHandle returns a Handle for running a worker without a supervisor. The Handle keeps checkpoints in memory.
func NewTestHandle(checkpoint []byte) *Handle {
	return &Handle{logger: slog.New(slog.DiscardHandler), running: func() {}, checkpoint: checkpoint,
		save: func(ctx context.Context, _ []byte) error { return ctx.Err() }}
}

// Logger returns a logger tagged with the worker's name. The supervisor already logs when the worker starts, fails or stops.
func (h *Handle) Logger() *slog.Logger { return h.logger }

// Running tells the supervisor that the worker is connected and working.
func (h *Handle) Running() {
	h.mu.Lock()
	first := !h.started
	h.started = true
	h.mu.Unlock()
	if first {
		h.running()
	}
}

// CleanedUp tells the supervisor that the worker has dealt with its resources on another broker (Spec.Leftovers), by removing them or
// keeping them on purpose. Without this call, the supervisor warns about them when the worker is deleted.
func (h *Handle) CleanedUp() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cleanedUp = true
}

func (h *Handle) hasCleanedUp() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cleanedUp
}

// State returns the attempt's state. The state changes from Starting to Running when the worker calls h.Running.
func (h *Handle) State() State {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.started {
		return Running
	}
	return Starting
}

// Observe registers the function that supplies the attempt's statistics. The function must not block. It may be called from
// any goroutine, even after the attempt has ended.
func (h *Handle) Observe(stats func() Stats) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.observe = stats
}

// Stats returns the attempt's current statistics.
func (h *Handle) Stats() Stats {
	h.mu.Lock()
	observe := h.observe
	h.mu.Unlock()
	if observe == nil {
		return Stats{}
	}
	return observe()
}

// Checkpoint returns the last checkpoint that the worker saved on any node, or nil.
func (h *Handle) Checkpoint() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	return bytes.Clone(h.checkpoint)
}

// Save replicates a checkpoint. It fails with ErrFenced if this node no longer owns the worker, or if the worker's parameter has changed.
// After any other error, the checkpoint may or may not be stored. A worker can still save while stopping, but must pass an uncanceled
// context. Calls must not overlap.
func (h *Handle) Save(ctx context.Context, checkpoint []byte) error {
	if len(checkpoint) > workerstate.MaxCheckpointBytes {
		return fmt.Errorf("checkpoint of %d bytes exceeds the limit of %d bytes", len(checkpoint), workerstate.MaxCheckpointBytes)
	}
	checkpoint = bytes.Clone(checkpoint)
	if err := h.save(ctx, checkpoint); err != nil {
		return fmt.Errorf("save checkpoint: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checkpoint = checkpoint
	return nil
}
