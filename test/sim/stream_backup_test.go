//go:build system

package sim

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/restore"
	sc "github.com/warrenmq/warren/test/streamclient"
)

const backupStreamPort = ":5552"

// withSmallSegments calls f with three nodes that serve the stream protocol, and that close a segment at 200 bytes.
func withSmallSegments(t *testing.T, f func(c *Cluster)) {
	c := NewCluster(t, *seed+3, 3)
	defer c.finish(t)
	c.configure = func(cfg *node.Config) {
		host, _, _ := strings.Cut(cfg.Listen, ":")
		cfg.Protocols.Stream.Listen = host + backupStreamPort
		cfg.World.SegmentLimits = group.SegmentLimits{Bytes: 200}
	}
	c.Start()
	if !c.AwaitReady(time.Minute) || !c.awaitConverged() {
		t.FailNow()
	}
	f(c)
}

// streamSession is a stream protocol connection that fails the test on any error.
type streamSession struct {
	*sc.Client
	t *testing.T
}

func openStreamSession(t *testing.T, c *Cluster, m *Machine) streamSession {
	conn, err := c.network.Dialer("clients")(t.Context(), m.host+backupStreamPort)
	s := streamSession{sc.New(conn), t}
	s.check(err)
	s.check(conn.SetDeadline(time.Now().Add(5 * time.Minute)))
	s.check(s.Login("guest", "guest"))
	return s
}

func (s streamSession) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s streamSession) do(key sc.Key, fields ...any) *sc.Frame {
	s.t.Helper()
	f, err := s.Do(key, fields...)
	s.check(err)
	return f
}

// publish sends one entry and waits for its confirm. An entry with an even ID is a sub-batch of three records.
func (s streamSession) publish(id uint64) {
	body := fmt.Sprintf("message %03d", id)
	entry := sc.Encode(append([]byte{0, 0x53, 0x75, 0xa0, byte(len(body))}, body...))
	if id%2 == 0 {
		records := slices.Repeat([]byte(entry), 3)
		entry = sc.Encode(uint8(0x80), uint16(3), uint32(len(records)), records)
	}
	s.check(s.Send(sc.Publish, uint8(0), uint32(1), id, entry))
	f, err := s.Expect(sc.PublishConfirm, sc.PublishError)
	s.check(err)
	if f.Key != sc.PublishConfirm {
		s.t.Fatalf("entry %d was refused", id)
	}
}

// replay describes the first n entries of the stream "events", with their offsets and times.
func (s streamSession) replay(n int) (entries []string) {
	s.do(sc.Subscribe, uint8(0), "events", sc.First, uint16(60_000), sc.Map{})
	for len(entries) < n {
		f, err := s.Expect(sc.Deliver)
		s.check(err)
		chunk, err := f.Chunk()
		s.check(err)
		for _, e := range chunk.Entries {
			entries = append(entries, fmt.Sprint(chunk.Timestamp, e))
		}
	}
	return entries
}

func awaitSegmentFiles(c *Cluster, least int) {
	c.Await(30*time.Second, fmt.Sprintf("every node has %d segment files", least), func() bool {
		return !slices.ContainsFunc(c.Machines, func(m *Machine) bool {
			names, err := m.running().files.ReadDir("/data/log/streams")
			return err != nil || len(names) < least
		})
	})
}

// The stream "events" has messages in segment files and in the log. The stream "empty" has only a stored offset.
func TestStreamsInSegmentFilesSurviveBackupAndRestore(t *testing.T) {
	const entries, files = 33, 5
	offsets := map[string]uint64{"events": 17, "empty": 5}
	synctest.Test(t, func(t *testing.T) {
		var file []byte
		var want []string
		withSmallSegments(t, func(c *Cluster) {
			s := openStreamSession(t, c, c.Machines[0])
			defer s.Close()
			for stream, offset := range offsets {
				s.do(sc.Create, stream, sc.Map{})
				s.check(s.Send(sc.StoreOffset, "reader", stream, offset))
			}
			s.do(sc.DeclarePublisher, uint8(0), "writer", "events")
			for id := range uint64(entries) {
				s.publish(id + 1)
				time.Sleep(5 * time.Millisecond)
			}
			awaitSegmentFiles(c, files)
			time.Sleep(5 * time.Second) // stored offsets are written in the background
			want = s.replay(entries)
			for _, m := range c.Machines {
				other := restoreNode{m: m}.must(t, "GET", "/api/warren/backup", "")
				if file != nil && restorable(t, other) != restorable(t, file) {
					t.Errorf("the backup from %s differs from that of the previous node", m.Name)
				}
				file = other
			}
		})
		withSmallSegments(t, func(c *Cluster) {
			result, warnings, err := restoreNode{m: c.Machines[1]}.restore(t, file, restore.Options{})
			if err != nil {
				t.Fatalf("restore: %v: %+v\n%s", err, result, warnings)
			}
			awaitSegmentFiles(c, files)
			if again := (restoreNode{m: c.Machines[2]}).must(t, "GET", "/api/warren/backup", ""); restorable(t, again) != restorable(t, file) {
				t.Errorf("the restored cluster has\n%s\nwant\n%s", restorable(t, again), restorable(t, file))
			}
			for _, m := range c.Machines {
				s := openStreamSession(t, c, m)
				defer s.Close()
				if got := s.replay(entries); !slices.Equal(got, want) {
					t.Errorf("%s delivers\n%v\nwant\n%v", m.Name, got, want)
				}
				for stream, offset := range offsets {
					if got := s.do(sc.QueryOffset, "reader", stream).Uint64(); got != offset {
						t.Errorf("%s reports the offset %d for %s, want %d", m.Name, got, stream, offset)
					}
				}
				if got := s.do(sc.QueryPublisherSequence, "writer", "events").Uint64(); got != entries {
					t.Errorf("%s reports the publishing ID %d, want %d", m.Name, got, entries)
				}
			}
		})
	})
}

func TestNoNodeReportsPositionsOfAnInterruptedRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withSmallSegments(t, func(c *Cluster) {
			s, n := openStreamSession(t, c, c.Machines[0]), restoreNode{m: c.Machines[0]}
			defer s.Close()
			s.do(sc.Create, "events", sc.Map{})
			s.do(sc.DeclarePublisher, uint8(0), "writer", "events")
			s.publish(1)
			s.check(s.Send(sc.StoreOffset, "reader", "events", uint64(0)))
			s.do(sc.QueryOffset, "reader", "events")
			file := n.must(t, "GET", "/api/warren/backup", "")
			interrupted := restoreNode{m: n.m, uploaded: func(int) error { return io.ErrUnexpectedEOF }}
			if _, _, err := interrupted.restore(t, file, restore.Options{Overwrite: true}); err == nil {
				t.Fatal("the restore was not interrupted")
			}
			for _, m := range c.Machines {
				other := openStreamSession(t, c, m)
				defer other.Close()
				for key, name := range map[sc.Key]string{sc.QueryOffset: "reader", sc.QueryPublisherSequence: "writer"} {
					f, err := other.Call(key, name, "events")
					other.check(err)
					if code := f.Uint16(); code != 6 {
						t.Errorf("%s: %v got code %d, want 6", m.Name, key, code)
					}
				}
				_, err := restoreNode{m: m}.Exchange(t.Context(), "GET", "/api/warren/streams/%2F/events/offsets", nil, nil)
				if err == nil || !strings.Contains(err.Error(), "being restored") {
					t.Errorf("%s: listing the offsets: %v", m.Name, err)
				}
			}
			_, _, err := n.restore(t, file, restore.Options{})
			s.check(err)
			if id := s.do(sc.QueryPublisherSequence, "writer", "events").Uint64(); id != 1 {
				t.Errorf("the publishing ID is %d after the restore, want 1", id)
			}
		})
	})
}
