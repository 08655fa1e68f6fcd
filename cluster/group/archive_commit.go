package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

// stragglerWait is how long the leader waits for the other healthy voters once a majority has synced a file. A voter that misses the commit
// has to fetch the file.
const stragglerWait = time.Second

// commitSegment commits a pending segment once the leader and a majority of the voters have synced the same file. It retries until ctx ends.
// It calls stalled once if it keeps failing.
func (g *Group) commitSegment(ctx context.Context, segment queue.Segment, stalled func()) {
	for pause, warned := archiveRetry, false; ; pause = min(2*pause, archiveRetryMax) {
		file, err := g.streams.writer.await(ctx, segment.Number)
		if err == nil {
			err = g.awaitMajority(ctx, segment.Number, file)
		}
		if err == nil {
			err = g.proposeAndWait(ctx, queue.CommitSegment{Queue: segment.Queue, Number: segment.Number, Size: file.Size, Checksum: file.Checksum})
		}
		if err == nil || !wait.Sleep(ctx, pause) {
			return
		}
		if pause == archiveRetryMax && !warned {
			warned = true
			stalled()
			g.logger.Warn("cannot commit stream segment; its messages stay in the log", "queue", segment.Queue, "segment", segment.Number, "error", err)
		}
	}
}

// awaitMajority returns when a majority of the voters has synced the leader's file. A response counts only for the current attempt, and
// only if the voters have not changed during it, because a removed replica deletes its files.
func (g *Group) awaitMajority(ctx context.Context, number uint64, file streamfile.ID) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type response struct {
		node string
		err  error
	}
	voters, healthy := g.Status().Replicas, g.healthyFollowers()
	responses := make(chan response, len(voters))
	for _, node := range voters {
		requests.Go(func() { responses <- response{node, g.checkSynced(ctx, node, number, file)} })
	}
	var failures error
	var enough <-chan time.Time
	synced, majority := 0, len(voters)/2+1
	for left := len(voters); left > 0 && (synced < majority || len(healthy) > 0); left-- {
		if synced >= majority && enough == nil {
			enough = time.After(stragglerWait)
		}
		select {
		case <-enough:
			healthy = nil
		case r := <-responses:
			healthy = slices.DeleteFunc(healthy, func(node string) bool { return node == r.node })
			if r.err == nil {
				synced++
			} else {
				failures = errors.Join(failures, fmt.Errorf("%s: %w", r.node, r.err))
			}
		}
	}
	switch {
	case synced < majority:
		return errors.Join(fmt.Errorf("only %d of %d voters have synced the file", synced, len(voters)), failures)
	case !slices.Equal(voters, g.Status().Replicas):
		return errors.New("the voters have changed")
	}
	return nil
}

// checkSynced waits until a voter has synced a pending segment, and fails unless it has the given file.
func (g *Group) checkSynced(ctx context.Context, node string, number uint64, file streamfile.ID) error {
	if node == g.host.cfg.Self {
		return nil
	}
	theirs, err := g.awaitSynced(ctx, node, number, file)
	if err != nil || theirs == file {
		return err
	}
	g.logger.Error("replicas wrote different stream segment files; the other copy is not counted",
		"node", node, "file", file.String(), "other", theirs.String())
	return errors.New("the file differs from the leader's")
}
