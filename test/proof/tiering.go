package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/s3"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/seaweed"
	"github.com/warrenmq/warren/test/internal/wait"
)

// offloadLimit guards against uploads or deletions that never finish.
const offloadLimit = 10 * time.Minute

// tieringPhases tests tiered streams against SeaweedFS. It reports ratios and times beside their targets, and fails only on the requirements.
func tieringPhases(ctx context.Context, r *run) error {
	phase := func(do func(context.Context, *run, *tieredCluster) error) func() error {
		return func() error { return withTieredCluster(ctx, r, func(c *tieredCluster) error { return do(ctx, r, c) }) }
	}
	return r.runPhases([]namedPhase{
		{"acceptance", phase(tieringAcceptance)}, {"publish", phase(tieredPublishCost)},
		{"replay", phase(coldReplaySpeed)}, {"rebuild", phase(tieredRebuild)},
	})
}

// tieredCluster is three nodes and their object store.
type tieredCluster struct {
	*cluster.Warren
	server  *seaweed.Server
	objects objectstore.Store // the nodes' prefix of the bucket
	// The size of a segment file, and the local limit of a stream that has one.
	segmentBytes, localBytes int64
}

func withTieredCluster(ctx context.Context, r *run, do func(*tieredCluster) error) (err error) {
	dir, err := os.MkdirTemp("", "warren-seaweedfs-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	server, err := seaweed.Start(ctx, dir, seaweed.Options{})
	if errors.Is(err, seaweed.ErrNotInstalled) {
		return fmt.Errorf("%w: %w", testbed.ErrUnsupported, err)
	} else if err != nil {
		return err
	}
	defer server.Stop()
	c, options, err := newTieredCluster(server, r.short)
	if err != nil {
		return err
	}
	return withCluster(ctx, r, options, func(w *cluster.Warren) error {
		c.Warren = w
		return do(c)
	})
}

// newTieredCluster also returns the options for the nodes, which the caller starts.
func newTieredCluster(server *seaweed.Server, small bool) (*tieredCluster, cluster.Options, error) {
	const prefix = "streams"
	objects, err := s3.Open(server.Config(prefix))
	c := &tieredCluster{server: server, objects: objects, segmentBytes: 64 << 20, localBytes: 256 << 20}
	if small {
		c.segmentBytes, c.localBytes = 2<<20, 8<<20
	}
	args := []string{"--object-store", server.URL(prefix), "--object-store-endpoint", server.Endpoint}
	return c, cluster.Options{Args: args, Env: server.Env(), Protocols: true}, err
}

func (c *tieredCluster) call(ctx context.Context, method, path string, body any) ([]byte, error) {
	return httpRequest(ctx, method, "http://guest:guest@"+c.Nodes[0].HTTP+path, body)
}

func (c *tieredCluster) declareStream(ctx context.Context, name string) error {
	return declareWith(ctx, c.Nodes[0], name, amqp.Table{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": c.segmentBytes})
}

// declareTiered creates a stream with a local limit.
func (c *tieredCluster) declareTiered(ctx context.Context, name string, local int64) error {
	policy := map[string]any{"pattern": "^" + name + "$", "apply-to": "streams", "definition": map[string]int64{"local-max-length-bytes": local}}
	if _, err := c.call(ctx, http.MethodPut, "/api/policies/%2F/"+name, policy); err != nil {
		return fmt.Errorf("set the policy: %w", err)
	}
	return c.declareStream(ctx, name)
}

func (c *tieredCluster) deleteStream(ctx context.Context, name string) error {
	_, err := c.call(ctx, http.MethodDelete, "/api/queues/%2F/"+name, nil)
	return err
}

// remote lists the objects of segments, and sums their sizes.
func (c *tieredCluster) remote(ctx context.Context) (list []objectstore.Object, size int64, err error) {
	for o, err := range c.objects.List(ctx, "") {
		if err != nil {
			return nil, 0, err
		}
		if strings.HasSuffix(o.Key, workload.StreamFileSuffix) {
			list, size = append(list, o), size+o.Size
		}
	}
	return list, size, nil
}

// segmentFileBytes sums the sizes of a node's segment files.
func segmentFileBytes(n *cluster.Node) (size int64, err error) {
	entries, err := os.ReadDir(filepath.Join(n.Dir, datadir.StreamsDir))
	for _, e := range entries {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		size += info.Size()
	}
	return size, err
}

// awaitOffloaded waits until the store has all but the local part of the published bytes, and no node has more files than that part.
// Up to one more segment may be in the log.
func (c *tieredCluster) awaitOffloaded(ctx context.Context, published, local int64) error {
	return pollUpTo(ctx, offloadLimit, func(ctx context.Context) error {
		_, remote, err := c.remote(ctx)
		files, filesErr := eachNode(c.Warren, segmentFileBytes)
		if err := errors.Join(err, filesErr); err != nil {
			return err
		}
		if remote < published-local-c.segmentBytes || slices.Max(files) > local+local/50 {
			return fmt.Errorf("of %d bytes with a local limit of %d, the store has %d, and the nodes have %d in files", published, local, remote, files)
		}
		return nil
	})
}

// awaitEmptyStore waits until nothing of a stream is left below the nodes' prefix. The nodes' claims and the progress of the scrub stay.
func (c *tieredCluster) awaitEmptyStore(ctx context.Context) error {
	return pollUpTo(ctx, offloadLimit, func(ctx context.Context) error {
		for o, err := range c.objects.List(ctx, "") {
			if err != nil || (!strings.Contains(o.Key, "/claims/") && !strings.Contains(o.Key, "/scrub/")) {
				return errors.Join(fmt.Errorf("the store still has %q", o.Key), err)
			}
		}
		return nil
	})
}

func pollUpTo(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	return limited(ctx, limit, func(ctx context.Context) error {
		return wait.Poll(ctx, 500*time.Millisecond, func() error { return try(ctx) })
	})
}

// checkSecrecy looks for the secret key in the nodes' logs and metrics, in the API's responses, and in a backup.
func (c *tieredCluster) checkSecrecy(ctx context.Context, stream string) error {
	secret := []byte(seaweed.SecretAccessKey)
	for _, n := range c.Nodes {
		log, err := os.ReadFile(n.Dir + ".log")
		if err != nil || bytes.Contains(log, secret) {
			return errors.Join(fmt.Errorf("the log of %s is unreadable, or has the secret key", n.Name), err)
		}
	}
	n := c.Nodes[0]
	urls := []string{"http://" + n.Metrics + "/metrics"}
	for _, path := range []string{
		"definitions", "config/effective", "overview", "nodes", "nodes/" + n.Name, "queues/%2F/" + stream,
		"warren/cluster", "warren/stuck", "warren/audit", "warren/backup",
	} {
		urls = append(urls, "http://guest:guest@"+n.HTTP+"/api/"+path)
	}
	for _, url := range urls {
		if found, err := responseContains(ctx, url, secret); err != nil || found {
			return errors.Join(fmt.Errorf("%s has failed, or has returned the secret key", url), err)
		}
	}
	for _, command := range []string{"environment", "status", "report"} {
		if out, err := runCtl(ctx, n, command); err != nil || bytes.Contains(out, secret) {
			return errors.Join(fmt.Errorf("warrenctl %s has failed, or has printed the secret key", command), err)
		}
	}
	return nil
}

func runCtl(ctx context.Context, n *cluster.Node, command string) ([]byte, error) {
	program, err := cluster.Binary()
	if err != nil {
		return nil, err
	}
	return exec.CommandContext(ctx, program, "ctl", "--data", n.Dir, command).CombinedOutput()
}

// responseContains searches a response of any size.
func responseContains(ctx context.Context, url string, text []byte) (bool, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return false, errors.New(response.Status)
	}
	for in := bufio.NewReaderSize(response.Body, 1<<20); ; {
		window, err := in.Peek(in.Size())
		if found := bytes.Contains(window, text); found || err == io.EOF {
			return found, nil
		}
		if err == nil {
			_, err = in.Discard(len(window) - len(text))
		}
		if err != nil {
			return false, err
		}
	}
}
