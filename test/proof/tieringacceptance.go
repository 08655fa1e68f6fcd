package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

const tieredStream = "history"

// acceptance tiers one stream while nodes are killed and the store is stopped.
type acceptance struct {
	*run
	*tieredCluster
	proxy   *storeProxy
	history *streamHistory
}

// tieringAcceptance publishes the stream in five equal parts. The -n flag sets its size in GB.
//
// A proxy in front of the store times five kills: during an upload, before its commit, before a local deletion, during a cold read, and
// during the deletion of objects. The store is also stopped while publishing continues.
func tieringAcceptance(ctx context.Context, r *run, c *tieredCluster) error {
	part, outage := int64(r.size(2000, 100, 1000))*1e6/5, time.Minute
	if r.short {
		outage = 10 * time.Second
	}
	a := acceptance{run: r, tieredCluster: c, history: newStreamHistory(tieredStream, c.Nodes)}
	target, err := url.Parse(c.server.Endpoint)
	if err != nil {
		return err
	}
	a.proxy = &storeProxy{target: target, uploaders: map[string]*cluster.Node{}}
	defer a.proxy.close()
	for _, n := range c.Nodes {
		n.Use("--object-store-endpoint", a.proxy.endpoint(n))
	}
	publish := func(ctx context.Context) error { return a.history.grow(ctx, part) }
	replay := func(ctx context.Context) error { return a.history.replay(ctx, 1, a.history.length) }
	for _, step := range []func() error{
		c.Kill,
		func() error { return limited(ctx, 2*startLimit, c.Serve) },
		func() error { return c.declareTiered(ctx, tieredStream, c.localBytes) },
		func() error { return publish(ctx) },
		func() error { return a.killAt(ctx, duringUpload, publish) },
		func() error { return a.killAt(ctx, beforeCommit, publish) },
		func() error { return a.killAt(ctx, beforeLocalDeletion, publish) },
		func() error { return a.stopStore(ctx, outage, part) },
		func() error { return a.checkDisks(ctx) },
		func() error { return a.killAt(ctx, duringColdRead, replay) },
		func() error { return a.replayOnEachNode(ctx) },
		func() error { return c.checkSecrecy(ctx, tieredStream) },
		func() error { return a.killAt(ctx, duringDeletion, a.deleteHistory) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	r.printf("the secret key is in no log, export, backup or API response, and deleting the stream has emptied its prefix")
	return nil
}

func (a acceptance) killAt(ctx context.Context, step tieringStep, work func(context.Context) error) error {
	victim, err := a.proxy.killAt(ctx, step, work)
	if err == nil {
		err = limited(ctx, 2*healthyLimit, a.AwaitHome)
	}
	if err != nil {
		return fmt.Errorf("kill a node %s: %w", step, err)
	}
	a.printf("%s was killed %s", victim.Name, step)
	return nil
}

// stopStore publishes steadily while the store is down. A cold reader starts meanwhile, and must finish afterward.
func (a acceptance) stopStore(ctx context.Context, outage time.Duration, size int64) error {
	const bursts = 20
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	old := a.history.length
	if err := a.awaitOffloaded(ctx, a.history.size(), a.localBytes); err != nil {
		return err
	}
	a.server.Stop()
	began, cold := time.Now(), make(chan error, 1)
	go func() { cold <- a.history.replay(ctx, 2, old) }()
	var slowest time.Duration
	for i := range bursts {
		burst := time.Now()
		if err := a.history.grow(ctx, size/bursts); err != nil {
			return fmt.Errorf("publish while the store is down: %w", err)
		}
		slowest = max(slowest, time.Since(burst))
		if err := wait.Sleep(ctx, time.Until(began.Add(outage*time.Duration(i+1)/bursts))); err != nil {
			return err
		}
	}
	if err := a.awaitFinding(ctx, objectstore.Unreachable.Text()); err != nil {
		return err
	}
	if len(cold) > 0 {
		return fmt.Errorf("the cold reader has not waited for the store (error: %v)", <-cold)
	}
	a.printf("the store was down for %.0f s: %d MB were published in %d bursts, of which the slowest took %.2f s",
		time.Since(began).Seconds(), size/1e6, bursts, slowest.Seconds())
	if err := a.server.Restart(ctx); err != nil {
		return err
	}
	return <-cold
}

func (a acceptance) awaitFinding(ctx context.Context, text string) error {
	return pollUpTo(ctx, 2*time.Minute, func(ctx context.Context) error {
		report, err := a.call(ctx, http.MethodGet, "/api/warren/cluster", nil)
		if err == nil && !bytes.Contains(bytes.ToLower(report), []byte(text)) {
			err = fmt.Errorf("the cluster's health does not say %q", text)
		}
		return err
	})
}

// checkDisks waits until each disk holds the local part, a segment in the log, and the slack of the log.
func (a acceptance) checkDisks(ctx context.Context) error {
	if err := a.awaitOffloaded(ctx, a.history.size(), a.localBytes); err != nil {
		return err
	}
	limit := a.localBytes + a.segmentBytes + churnSlack
	return pollUpTo(ctx, offloadLimit, func(ctx context.Context) error {
		disks, err := eachNode(a.Warren, (*cluster.Node).Disk)
		objects, remote, listErr := a.remote(ctx)
		if err := errors.Join(err, listErr); err != nil {
			return err
		}
		if most := slices.Max(disks); most > limit {
			return fmt.Errorf("a data directory has %d MiB, want at most %d", most>>20, limit>>20)
		}
		a.printf("%d MiB in the stream, with a local limit of %d MiB: %d MiB in %d objects, at most %d MiB in a data directory (limit %d MiB)",
			a.history.size()>>20, a.localBytes>>20, remote>>20, len(objects), slices.Max(disks)>>20, limit>>20)
		return nil
	})
}

func (a acceptance) replayOnEachNode(ctx context.Context) error {
	for _, n := range a.Nodes {
		only := *a.history
		only.nodes = []*cluster.Node{n}
		if err := only.replay(ctx, 0, only.length); err != nil {
			return err
		}
	}
	a.printf("each node replays all %d messages exactly", a.history.length)
	return nil
}

// deleteHistory retries, because the node that gets the request may be killed before it responds.
func (a acceptance) deleteHistory(ctx context.Context) error {
	err := pollUpTo(ctx, 2*healthyLimit, func(ctx context.Context) error {
		status, body, err := httpcall.Do(ctx, http.DefaultClient, http.MethodDelete, "http://guest:guest@"+a.Nodes[0].HTTP+"/api/queues/%2F/"+tieredStream, "")
		if err == nil && status != http.StatusNoContent && status != http.StatusNotFound {
			err = fmt.Errorf("delete the stream: %d %s", status, body)
		}
		return err
	})
	if err != nil {
		return err
	}
	return a.awaitEmptyStore(ctx)
}
