//go:build linux

package bench

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/broker/queue"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	streamBatch   = 100    // messages per Publish frame
	streamWindow  = 10_000 // unconfirmed messages
	streamCredit  = 10     // chunks
	streamReplays = 3      // complete reads in one sample
	// streamSegments is the number of Warren's segment files that a stream fills. The stream ends just after the last of them, so that the
	// measurement includes the cost of copying nearly every message to a file.
	streamSegments = 6
	// streamTail limits the wait for a broker's background work.
	streamTail = 30 * time.Second
)

// StreamWorkloads returns the workloads of the stream protocol. They have a fixed number of messages instead of a duration.
func StreamWorkloads() []Workload {
	return []Workload{
		{Name: "publish100", Kind: Stream, Size: 100, custom: measureStreamPublish},
		{Name: "replay100", Kind: Stream, Size: 100, custom: measureStreamReplay},
		{Name: "publish1k", Kind: Stream, Size: kib, custom: measureStreamPublish},
		{Name: "replay1k", Kind: Stream, Size: kib, custom: measureStreamReplay},
	}
}

// streamDigest identifies a sequence of messages.
type streamDigest struct {
	count int64
	crc   uint32
}

func (d *streamDigest) add(message []byte) {
	d.count, d.crc = d.count+1, crc32.Update(d.crc, castagnoli, message)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// filledStream is a stream whose messages are all confirmed.
type filledStream struct {
	name   string
	size   int // of a message
	digest streamDigest
}

func (s *session) streamConfig() (streamclient.Config, error) {
	uri, err := streamclient.ParseURI("rabbitmq-stream://guest:guest@" + s.Processes().Nodes[0].Stream)
	return streamclient.Config{URI: uri, Name: "bench"}, err
}

// meterStream measures a load that returns its number of messages. The CPU time lasts until settled() returns and the cluster is quiet.
func (s *session) meterStream(ctx context.Context, r *Result, load func() (int64, error), settled func() error) error {
	before, err := awaitQuiet(ctx, streamTail, s)
	if err != nil {
		return err
	}
	clientBefore, start := cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID), time.Now()
	if r.Count, err = load(); err != nil {
		return err
	}
	r.Seconds = time.Since(start).Seconds()
	client := cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID) - clientBefore
	if r.NodeRSS, err = s.meter.RSS(); err != nil {
		return err
	}
	if err := settled(); err != nil {
		return err
	}
	after, err := awaitQuiet(ctx, streamTail, s)
	n := float64(r.Count)
	r.PerSec, r.CPU, r.ClientCPU = n/r.Seconds, 1e6*(after-before).Seconds()/n, 1e6*client.Seconds()/n
	return err
}

func measureStreamPublish(ctx context.Context, s *session, w Workload, r *Result) error {
	stream, began := filledStream{name: w.Name, size: w.Size}, time.Now()
	c, err := s.createStream(ctx, stream.name)
	if err != nil {
		return err
	}
	defer c.Close()
	p, err := c.DeclarePublisher(ctx, stream.name)
	if err != nil {
		return err
	}
	count := (streamSegments*int64(queue.DefaultSegmentLimits().Bytes) + 2*streamSegments*mib) / int64(w.Size) // a file ends up to one batch late
	load := func() (n int64, err error) {
		stream.digest, err = fillStream(c, p, w.Size, count)
		return count, err
	}
	if err := s.meterStream(ctx, r, load, func() error { return s.awaitSegmentFiles(ctx, began) }); err != nil {
		return err
	}
	s.stream = stream
	return nil
}

// createStream creates a stream with a replica on every node, and returns a connection to its leader. It first deletes the previous
// stream, to limit the disk space.
func (s *session) createStream(ctx context.Context, name string) (*streamclient.Conn, error) {
	cfg, err := s.streamConfig()
	if err != nil {
		return nil, err
	}
	c, err := streamclient.Dial(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if s.stream.name != "" {
		if err := c.Delete(ctx, s.stream.name); err != nil {
			return nil, err
		}
		s.stream = filledStream{}
	}
	if err := c.Create(ctx, name, nil); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(leaderLimit); ; {
		leader, err := streamclient.DialStream(ctx, cfg, name, streamclient.ForPublishing)
		if err == nil || time.Now().After(deadline) || wait.Sleep(ctx, 50*time.Millisecond) != nil {
			return leader, err
		}
	}
}

// fillStream publishes distinct messages of the given size, and waits for their confirms. Each is an AMQP 1.0 data section.
func fillStream(c *streamclient.Conn, p *streamclient.Publisher, size int, count int64) (d streamDigest, err error) {
	const header = 8
	message := make([]byte, size)
	rand.Read(message)
	binary.BigEndian.PutUint32(message[copy(message, "\x00\x53\x75\xb0"):], uint32(size-header))
	for confirmed := int64(0); confirmed < count; {
		if n := min(count-d.count, streamBatch); n > 0 && d.count-confirmed+n <= streamWindow {
			for range n {
				binary.BigEndian.PutUint64(message[header:], uint64(d.count))
				p.Add(uint64(d.count), message)
				d.add(message)
			}
			if err := p.Flush(); err != nil {
				return d, err
			}
			continue
		}
		ids, code, err := c.NextOutcome() // the confirms of one window fit in the socket's buffer, so one goroutine cannot deadlock
		if err != nil {
			return d, err
		}
		if code != frame.OK {
			return d, fmt.Errorf("the broker rejected %d messages: %v", len(ids), code)
		}
		confirmed += int64(len(ids))
	}
	return d, nil
}

// awaitSegmentFiles waits until every node of Warren has written all segment files of a stream that was created at the given time.
func (s *session) awaitSegmentFiles(ctx context.Context, since time.Time) error {
	if s.broker == IDRabbitMQ {
		return nil
	}
	deadline := time.Now().Add(streamTail)
	for _, n := range s.Processes().Nodes {
		for {
			have, err := countSegmentFiles(n.Dir, since)
			if err != nil {
				return err
			}
			if have >= streamSegments {
				break
			}
			if time.Now().After(deadline) || wait.Sleep(ctx, 100*time.Millisecond) != nil {
				return fmt.Errorf("node %s has %d of %d segment files after %v", n.Name, have, streamSegments, streamTail)
			}
		}
	}
	return nil
}

func countSegmentFiles(dir string, since time.Time) (n int, err error) {
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".stream" {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil && info.ModTime().After(since) {
				n++
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // the node has just removed it
			return nil
		}
		return err
	})
	return n, err
}

func measureStreamReplay(ctx context.Context, s *session, w Workload, r *Result) error {
	if s.stream.size != w.Size {
		if err := measureStreamPublish(ctx, s, w, new(Result)); err != nil {
			return err
		}
	}
	stream := s.stream
	load := func() (int64, error) {
		for range streamReplays {
			if err := s.replay(ctx, stream); err != nil {
				return 0, err
			}
		}
		return streamReplays * stream.digest.count, nil
	}
	return s.meterStream(ctx, r, load, func() error { return nil })
}

// replay reads a stream from its first offset, and checks that it has exactly the published messages, in order.
func (s *session) replay(ctx context.Context, stream filledStream) error {
	cfg, err := s.streamConfig()
	if err != nil {
		return err
	}
	c, err := streamclient.DialStream(ctx, cfg, stream.name, streamclient.ForReading)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Subscribe(ctx, stream.name, frame.OffsetSpec{Type: frame.OffsetFirst}, streamCredit, nil); err != nil {
		return err
	}
	var got streamDigest
	var entry frame.Entry
	for got.count < stream.digest.count {
		chunk, err := c.NextChunk()
		if err != nil {
			return fmt.Errorf("after %d of %d messages: %w", got.count, stream.digest.count, err)
		}
		if chunk.First != uint64(got.count) {
			return fmt.Errorf("a chunk starts at offset %d instead of %d", chunk.First, got.count)
		}
		for rest, ok := chunk.Data, true; len(rest) > 0; got.add(entry.Data) {
			if rest, ok = entry.Cut(rest); !ok {
				return fmt.Errorf("the chunk at offset %d has a truncated entry", chunk.First)
			}
		}
	}
	if got != stream.digest {
		return fmt.Errorf("replayed %d messages with checksum %08x, but published %d with %08x", got.count, got.crc, stream.digest.count, stream.digest.crc)
	}
	return nil
}
