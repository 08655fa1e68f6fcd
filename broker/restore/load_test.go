package restore

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

const (
	testBackup   = 7
	subBatches   = 3
	batchRecords = 10
)

// streamBackup returns a backup of a stream whose sub-batches each fill a batch. They start at the sequence number 101.
func streamBackup(t *testing.T) []byte {
	records := []backup.Record{&backup.Queue{Name: "s", Kind: backup.KindStream, NextSeq: 200, Queued: subBatches * batchRecords, DeduplicationRecords: 1}}
	for i := range uint64(subBatches) {
		entry := queue.StreamEntry{Publisher: []byte("p"), ID: i, Records: batchRecords}
		m := queue.Message{Body: make([]byte, batchBytes), TTL: queue.NoTTL, Extensions: entry.AppendTo(nil)}
		records = append(records, &backup.Message{Message: m, State: backup.Queued, Seq: 101 + i*batchRecords, Enqueued: time.Unix(1, 0)})
	}
	records = append(records, &backup.Tracking{Offsets: []queue.NamedValue{{Name: "c", Value: 104}}, Publishers: []queue.NamedValue{{Name: "p", Value: 2}}})
	var file bytes.Buffer
	w, err := backup.NewWriterVersion(&file, backup.Header{}, backup.Version2)
	for i := 0; err == nil && i < len(records); i++ {
		err = w.Write(records[i])
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// resume returns a batcher that continues after the given number of records.
func resume(t *testing.T, file []byte, from uint64) *batcher {
	r, err := backup.NewReader(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	record, err := r.Next()
	if err != nil {
		t.Fatal(err)
	}
	want := QueueOf(record.(*backup.Queue))
	builder, err := queue.NewRestoreBuilder(queue.Restore{Queue: 1, Backup: testBackup, From: from, Next: want.NextSeq})
	if err != nil {
		t.Fatal(err)
	}
	return &batcher{reader: r, builder: builder, skip: from, left: want.Messages, records: want.DeduplicationRecords}
}

func TestAStreamRestoreThatIsInterruptedAfterEveryBatchLoadsEachSubBatchOnce(t *testing.T) {
	file, s := streamBackup(t), queue.NewState()
	s.Apply(queue.Entry{Index: 1, Commands: []queue.Command{queue.Configure{Queue: 1, Settings: queue.Settings{Name: "s", Stream: true}}}})
	q := s.Queue(1)
	for index := uint64(2); !q.RestoreProgress().Complete; {
		from := q.RestoreProgress().Messages
		for b := resume(t, file, from); q.RestoreProgress().Messages == from && !b.done; index++ {
			batch, err := b.next()
			if err != nil {
				t.Fatal(err)
			}
			commands, err := queue.Decode(batch)
			if err != nil || queue.Verify(batch) != nil || index > 20 {
				t.Fatalf("batch %d: %v, %v", index, err, queue.Verify(batch))
			}
			s.Apply(queue.Entry{Index: index, Commands: commands})
		}
	}
	offset, _ := q.Offset("c")
	id, _ := q.Sequence("p")
	got, want := [...]uint64{q.First(), q.NextSeq(), q.Messages(), q.Bytes(), offset, id}, [...]uint64{101, 200, 30, subBatches * batchBytes, 104, 2}
	if got != want {
		t.Errorf("first, next, messages, bytes, offset and publishing ID: %v, want %v", got, want)
	}
}

func TestARestoreDoesNotResumeInsideASubBatch(t *testing.T) {
	if _, err := resume(t, streamBackup(t), batchRecords+1).next(); !errors.Is(err, leader.ErrRestoreGap) {
		t.Errorf("got %v, want %v", err, leader.ErrRestoreGap)
	}
}

func TestDroppedOffsetsAreReported(t *testing.T) {
	have := leader.RestoreStatus{Backup: testBackup, Complete: true, DroppedOffsets: 2}
	if reason := statusOf(have, testBackup, Queue{NextSeq: 1, Messages: 1}).Reason; !strings.Contains(reason, "2 stored consumer offset(s) were not restored") {
		t.Errorf("the warning is %q", reason)
	}
}

// fixedDefinitions serves one topology. Its other methods panic.
type fixedDefinitions struct {
	core.Definitions
	topology *topology.Topology
}

func (d fixedDefinitions) View(read func(*topology.Topology)) { read(d.topology) }

func TestAWindowIsNotRestoredIntoAQueueWithUniqueJobs(t *testing.T) {
	saved := &backup.Window{Entries: make([]byte, 3*queue.WindowEntryBytes)}
	for scope, warning := range map[string]string{"window": "", "queued": "3 ID(s) of the queue's deduplication window were not restored"} {
		top := topology.New()
		arguments := topology.Arguments{"x-message-deduplication": true, "x-deduplication-scope": scope}
		if _, err := top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Arguments: arguments}}); err != nil {
			t.Fatal(err)
		}
		m := windowMapper{definitions: fixedDefinitions{topology: top}, queue: top.Queue("/", "q")}
		kept := len(m.partOf(saved).Entries) > 0
		if got := m.warning(); kept != (warning == "") || kept != (got == "") || !strings.HasPrefix(got, warning) {
			t.Errorf("scope %s: kept is %v, and the warning is %q, want %q", scope, kept, got, warning)
		}
	}
}
