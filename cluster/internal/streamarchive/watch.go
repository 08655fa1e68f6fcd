package streamarchive

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// watchPause is the least time between two listings of the directory, and between two checks of a corrupt file.
	watchPause = 2 * time.Second
	// recheckRate limits the bytes per second that a node reads from corrupt files that do not change.
	recheckRate = 8 << 20
	// releasePause is the time between two checks of whether the files that are set aside are still needed.
	releasePause = 10 * time.Second
)

// watcher notices the files that an operator puts back, repairs or deletes while the node runs. It sleeps while no file is wanted, corrupt
// or set aside.
type watcher struct {
	node    *Node
	wake    chan struct{}
	changes atomic.Uint64 // counts the files that it has found changed

	recheckAt time.Time // the earliest time for checking the unchanged files again; owned by Run
	releaseAt time.Time // the same for the files that are set aside

	corruptObjects map[streamfile.ID]string // the versions of the objects that cannot replace such files; owned by Run
}

// Run watches the directory of the segment files until ctx ends.
func (n *Node) Run(ctx context.Context) {
	if n.Files == nil {
		return
	}
	for logged := ""; ; {
		if u := n.Files.Usage(); u.Corrupt == 0 && u.SetAside == 0 && !wait.On(ctx, n.watcher.wake) {
			return
		}
		aside := n.Files.Usage().SetAside
		if err := n.Files.Refresh(); err != nil && err.Error() != logged {
			logged = err.Error()
			n.cfg.Logger.Warn("cannot list the stream segment files", "error", err)
		}
		if n.Files.Usage().SetAside > aside { // a salvage may be able to use the new file
			n.watcher.changes.Add(1)
		}
		n.watcher.recheck(ctx)
		n.watcher.release(ctx)
		if !wait.Sleep(ctx, watchPause) {
			return
		}
	}
}

// recheck verifies the files that are new, and the other corrupt files if they are due.
func (w *watcher) recheck(ctx context.Context) {
	n, due, wasted := w.node, !time.Now().Before(w.recheckAt), 0
	for _, id := range n.Files.Corrupt() {
		if !due && !n.Files.Damage(id).Changed.IsZero() {
			continue
		}
		read := 0
		changed, err := n.Files.Recheck(id, func(bytes int) error {
			read += bytes
			return ctx.Err()
		})
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && changed:
			n.cfg.Logger.Info("stream segment file is back and intact", "group", id.Group, "file", fileName(id))
		case streamfile.IsCorruptOrMissing(err):
			wasted += read
		case err != nil:
			n.cfg.Logger.Debug("cannot check stream segment file", "file", fileName(id), "error", err)
		}
		if changed {
			w.changes.Add(1)
			if a, open := n.cfg.Archive(id.Group); open {
				wait.Signal(a.wanted)
				wait.Signal(a.sweeper.wake)
			}
		}
	}
	if due {
		w.recheckAt = time.Now().Add(time.Duration(wasted) * (time.Second / recheckRate))
	}
}

// release deletes the redundant files among those that are set aside, if that is due.
func (w *watcher) release(ctx context.Context) {
	if time.Now().Before(w.releaseAt) {
		return
	}
	for group, ids := range w.node.Files.ListAside() {
		if err := w.node.releaseAside(ctx, group, ids); err != nil && ctx.Err() == nil {
			w.node.cfg.Logger.Warn("cannot check or delete a stream segment file that is set aside; retrying", "group", group, "error", err)
		}
	}
	w.releaseAt = time.Now().Add(releasePause)
}

func fileName(id streamfile.ID) string { return id.String() + ".stream" }
