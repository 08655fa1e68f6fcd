package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	backupMessageBytes = 16 << 10
	// The two values below are only targets. Missing one does not fail the proof, because the results depend on the machine.
	backupSpeedTarget  = 0.5   // fraction of the disk's sequential speed
	backupMemoryTarget = 200e6 // bytes, for each process
)

// backedUpQueues lists the name and type of each queue that holds test data.
var backedUpQueues = [][2]string{{"classic", "classic"}, {"quorum.1", "quorum"}, {"quorum.2", "quorum"}, {"stream", "stream"}}

// backupAndRestore backs up one cluster, restores the backup into a second cluster, and compares the two. Both clusters are under load.
func backupAndRestore(ctx context.Context, r *run) (err error) {
	size := int64(r.size(5, 1, 1)) * 1e9
	if r.short {
		size = 100e6
	}
	dir, err := os.MkdirTemp("", "warren-backup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b := &backupProof{run: r, path: filepath.Join(dir, "backup"), each: int(size) / backupMessageBytes / len(backedUpQueues), seed: maphash.MakeSeed()}
	if b.diskSpeed, err = sequentialSpeed(filepath.Join(dir, "probe"), min(size, 2e9)); err != nil {
		return err
	}
	r.printf("disk: %.0f MB/s for a sequential write and fsync; all nodes and the backup file share it", b.diskSpeed/1e6)
	// To save disk space, remove the source cluster before starting the target cluster.
	if err := withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error { return b.source(ctx, w) }); err != nil {
		return err
	}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error { return b.target(ctx, w) })
}

type backupProof struct {
	*run
	path      string
	each      int     // messages in each queue
	diskSpeed float64 // bytes per second
	seed      maphash.Seed
}

func (b *backupProof) source(ctx context.Context, w *cluster.Warren) error {
	for i, q := range backedUpQueues {
		n := w.Nodes[i%len(w.Nodes)]
		if err := declareWith(ctx, n, q[0], amqp.Table{"x-queue-type": q[1]}); err != nil {
			return err
		}
		if err := (&pump{queue: q[0], size: backupMessageBytes, window: 500}).fill(ctx, n, b.each); err != nil {
			return err
		}
	}
	return b.measure(ctx, w, "backup", 1)
}

func (b *backupProof) target(ctx context.Context, w *cluster.Warren) error {
	// The restore needs --overwrite. The default user has a different password salt in each cluster, and a restore replaces that user
	// without the flag only on an unused cluster. This cluster is already under load.
	if err := b.measure(ctx, w, "restore", len(w.Nodes), "--overwrite"); err != nil {
		return err
	}
	file, err := os.Open(b.path)
	if err != nil {
		return err
	}
	defer file.Close()
	want, err := b.digest(file)
	if err != nil {
		return fmt.Errorf("the backup: %w", err)
	}
	stream, err := w.Nodes[1].Ask(ctx, "/api/warren/backup")
	if err != nil {
		return err
	}
	defer stream.Close()
	got, err := b.digest(stream)
	if err != nil {
		return fmt.Errorf("a backup of the restored cluster: %w", err)
	}
	delete(got, "load.restore")
	if !maps.Equal(got, want) {
		return fmt.Errorf("the restored queues are %v, want %v", got, want)
	}
	for _, q := range backedUpQueues {
		if got[q[0]].messages != b.each {
			return fmt.Errorf("%s has %d messages, want %d", q[0], got[q[0]].messages, b.each)
		}
	}
	// Also consume one queue over AMQP, as a check that does not rely on the backup format.
	if err := (&pump{queue: backedUpQueues[0][0], size: backupMessageBytes, window: 500}).drain(ctx, w.Nodes[2], b.each); err != nil {
		return err
	}
	b.printf("equal: %d queues of %d messages each, and %d messages of the queue under load", len(backedUpQueues), b.each, got["load.backup"].messages)
	return nil
}

// measure runs warrenctl backup or restore while clients publish and consume. copies is the number of data copies that the command writes.
func (b *backupProof) measure(ctx context.Context, w *cluster.Warren, command string, copies int, flags ...string) error {
	program, err := cluster.Binary()
	if err != nil {
		return err
	}
	stop, err := startBackupLoad(ctx, w, "load."+command)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, "ctl", "--data", w.Nodes[0].Dir, "--quiet", command, b.path)
	cmd.Args = append(cmd.Args, flags...)
	began := time.Now()
	nodes, tool, err := runWatchingMemory(w, cmd)
	took := time.Since(began).Seconds()
	moved, loadErr := stop()
	info, statErr := os.Stat(b.path)
	if err := errors.Join(err, loadErr, statErr); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	speed := float64(info.Size()) / took
	b.printf("%s: %.0f MB in %.1f s, %.0f MB/s, while clients published and consumed %d messages", command, float64(info.Size())/1e6, took, speed/1e6, moved)
	b.printf("%s: %.2f of the disk's speed (target %.1f)", command, speed/b.diskSpeed, backupSpeedTarget)
	if copies > 1 {
		b.printf("%s: %.2f of the disk's speed when all %d replicas on this disk are counted", command, float64(copies)*speed/b.diskSpeed, copies)
	}
	b.printf("%s: extra memory of the nodes %v MB, of warrenctl %d MB (target %.0f MB each)", command, nodes, tool, backupMemoryTarget/1e6)
	return nil
}

// startBackupLoad publishes to and consumes from a queue with a backlog, until stop is called.
func startBackupLoad(ctx context.Context, w *cluster.Warren, queue string) (stop func() (messages uint64, err error), err error) {
	const backlog, round = 2000, 500
	if err := declare(ctx, w.Nodes[1], queue); err != nil {
		return nil, err
	}
	// Allow redeliveries. Each round ends with prefetched messages unacknowledged, and the next round receives them again.
	p := &pump{queue: queue, size: 1024, window: round}
	p.changes = func() int { return int(p.next) }
	if err := p.fill(ctx, w.Nodes[1], backlog); err != nil {
		return nil, err
	}
	stopping, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		pace := time.NewTicker(250 * time.Millisecond)
		defer pace.Stop()
		for {
			err := p.fill(ctx, w.Nodes[1], round)
			if err == nil {
				err = p.drain(ctx, w.Nodes[2], round)
			}
			if err == nil {
				select {
				case <-pace.C:
					continue
				case <-stopping:
				}
			}
			stopped <- err
			return
		}
	}()
	return func() (uint64, error) {
		close(stopping)
		err := <-stopped
		return p.expected, err
	}, nil
}

// runWatchingMemory runs cmd. It returns each node's peak memory growth and the command's peak memory, in MB.
func runWatchingMemory(w *cluster.Warren, cmd *exec.Cmd) (nodes []int64, tool int64, err error) {
	before, err := eachNode(w, (*cluster.Node).OwnMemory)
	if err != nil {
		return nil, 0, err
	}
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		return nil, 0, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	sample := time.NewTicker(50 * time.Millisecond)
	defer sample.Stop()
	nodes = make([]int64, len(before))
	var sampleErr error
	for {
		select {
		case err := <-exited:
			if err != nil {
				return nil, 0, fmt.Errorf("%w: %s", err, &output)
			}
			return nodes, tool, sampleErr
		case <-sample.C:
		}
		now, err := eachNode(w, (*cluster.Node).OwnMemory)
		if err != nil {
			sampleErr = err
			continue
		}
		for i := range now {
			nodes[i] = max(nodes[i], (now[i]-before[i])/1e6)
		}
		tool = max(tool, peakMemory(cmd.Process.Pid)/1e6)
	}
}

// peakMemory returns the highest RSS of a process so far, or 0 if it has exited.
func peakMemory(pid int) (bytes int64) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, value, _ := strings.Cut(string(status), "\nVmHWM:")
	if _, scanErr := fmt.Sscanf(value, "%d kB", &bytes); err != nil || scanErr != nil {
		return 0
	}
	return bytes << 10
}

// sequentialSpeed writes and syncs a file, and returns the bytes per second.
func sequentialSpeed(path string, size int64) (speed float64, err error) {
	f, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(path)) }()
	block := make([]byte, 1<<20)
	rand.Read(block)
	began, written := time.Now(), int64(0)
	for ; written < size; written += int64(len(block)) {
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
	}
	err = f.Sync()
	return float64(written) / time.Since(began).Seconds(), err
}

type queueDigest struct {
	messages int
	hash     uint64
}

// digest reads a backup and hashes all fields of each queue's messages. It also checks that the messages are intact and consecutively
// numbered, which shows that a busy queue was captured at a single point in time.
func (b *backupProof) digest(file io.Reader) (map[string]queueDigest, error) {
	r, err := backup.NewReader(file)
	if err != nil {
		return nil, err
	}
	digests := make(map[string]queueDigest)
	var section backup.Queue
	var hash maphash.Hash
	var next uint64
	for hash.SetSeed(b.seed); ; {
		record, err := r.Next()
		if err == io.EOF {
			return digests, nil
		} else if err != nil {
			return nil, err
		}
		switch m := record.(type) {
		case *backup.Queue:
			section = *m
			hash.Reset()
		case *backup.Message:
			count, number := digests[section.Name].messages, binary.BigEndian.Uint64(m.Body)
			if (count > 0 && number != next) || !slices.Equal(m.Body[8:], m.Body[:len(m.Body)-8]) {
				return nil, fmt.Errorf("message %d of %s is out of order or corrupt", number, section.Name)
			}
			fields := *m
			if fields.Body = nil; section.Kind != backup.KindStream {
				fields.Seq = 0 // leave Seq out of the hash, because a restore preserves sequence numbers only for streams
			}
			fmt.Fprintf(&hash, "%v", fields)
			hash.Write(m.Body)
			digests[section.Name], next = queueDigest{count + 1, hash.Sum64()}, number+1
		}
	}
}
