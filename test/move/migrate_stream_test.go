//go:build long

package move

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/test/cluster"
	sc "github.com/warrenmq/warren/test/streamclient"
)

const copiedStream = "events"

// streamUser uses copiedStream over the stream protocol.
type streamUser struct {
	*sc.Client
	t    *testing.T
	last uint64 // publishing ID
}

func newStreamUser(t *testing.T, b *Broker) *streamUser {
	conn, err := net.Dial("tcp", b.Nodes[0].Stream)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(patience)))
	u := &streamUser{Client: sc.New(conn), t: t}
	check(t, u.Login("guest", "guest"))
	return u
}

func (u *streamUser) do(key sc.Key, fields ...any) *sc.Frame {
	u.t.Helper()
	f, err := u.Do(key, fields...)
	check(u.t, err)
	return f
}

// publish sends encoded entries, and waits for their confirms.
func (u *streamUser) publish(entries ...sc.Raw) {
	u.t.Helper()
	fields := []any{uint8(0), uint32(len(entries))}
	for _, entry := range entries {
		u.last++
		fields = append(fields, u.last, entry)
	}
	check(u.t, u.Send(sc.Publish, fields...))
	for left := len(entries); left > 0; {
		f, err := u.Expect(sc.PublishConfirm)
		check(u.t, err)
		f.Uint8()
		left -= int(f.Uint32())
	}
}

func (u *streamUser) offset() uint64 { return u.do(sc.QueryOffset, "reader", copiedStream).Uint64() }

// store stores an offset, and waits until RabbitMQ has written it.
func (u *streamUser) store(offset uint64) {
	check(u.t, u.Send(sc.StoreOffset, "reader", copiedStream, offset))
	for {
		f, err := u.Call(sc.QueryOffset, "reader", copiedStream)
		check(u.t, err)
		if f.Uint16() == sc.OK && f.Uint64() == offset {
			return
		}
	}
}

// read returns n entries from the first offset on, with the times of their chunks.
func (u *streamUser) read(n int, properties ...string) (entries []sc.Entry, times []int64) {
	u.t.Helper()
	u.do(sc.Subscribe, uint8(0), copiedStream, sc.First, uint16(30_000), sc.Map(properties))
	for len(entries) < n {
		f, err := u.Expect(sc.Deliver)
		check(u.t, err)
		chunk, err := f.Chunk()
		check(u.t, err)
		for _, entry := range chunk.Entries {
			entries, times = append(entries, entry), append(times, chunk.Timestamp)
		}
	}
	return entries, times
}

func streamMessage(text string) sc.Raw {
	return sc.Encode([]byte(sc.Encode(sc.Raw("\x00\x53\x75\xb0"), []byte(fmt.Sprintf("%-1000s", text)))))
}

func gzipSubBatch(t *testing.T, messages ...sc.Raw) sc.Raw {
	var records sc.Raw
	for _, m := range messages {
		records = append(records, m...)
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := w.Write(records)
	check(t, errors.Join(err, w.Close()))
	return sc.Encode(uint8(0x90), uint16(len(messages)), uint32(len(records)), compressed.Bytes())
}

// The source stores an offset after every few messages, so its offsets have thousands of gaps.
func TestMigrateStreamWithItsOffsets(t *testing.T) {
	const rounds = 1500
	rabbit, warren := RabbitMQ(t, "rabbitmq_stream"), Warren(t, cluster.Options{Size: 1, Protocols: true})
	m := &migration{t: t, rabbit: rabbit, warren: warren, vhost: "/", state: filepath.Join(t.TempDir(), "state")}
	source := newStreamUser(t, rabbit)
	source.do(sc.Create, copiedStream, sc.Map{"stream-max-segment-size-bytes", "1000000"})
	source.do(sc.DeclarePublisher, uint8(0), "writer", copiedStream)
	for i := range rounds {
		source.publish(streamMessage(fmt.Sprint("a", i)), streamMessage(fmt.Sprint("b", i)), gzipSubBatch(t, streamMessage("c"), streamMessage("d")))
		source.store(uint64(5 * i))
	}
	entries, messages := 3*rounds, int64(4*rounds)
	if plan := m.finish(0, "--dry-run", "--from-stream", "none").Plan; !strings.Contains(fmt.Sprint(plan.Findings), "because --from-stream is none") {
		t.Errorf("the plan does not explain why it uses AMQP: %v", plan.Findings)
	}

	killed := m.command()
	check(t, killed.Start())
	for inWarren := (struct{ Messages int }{}); inWarren.Messages == 0 && t.Context().Err() == nil; time.Sleep(5 * time.Millisecond) {
		_ = warren.Request("GET", "queues/%2F/"+copiedStream, "", &inWarren) // it fails until the stream is imported
	}
	check(t, killed.Process.Kill())
	_ = killed.Wait() // it reports the signal

	wantCopy := func() {
		t.Helper()
		result := m.finish(0).Comparison
		if q := result.Queues[0]; q.Status != migrate.Complete || q.Moved != messages || q.InWarren != messages || q.Duplicates != 0 || q.Note != "" {
			t.Fatalf("got %+v, want %d messages", q, messages)
		}
		want, wantTimes := newStreamUser(t, rabbit).read(entries)
		copied := newStreamUser(t, warren)
		if got, want := copied.offset(), source.offset(); got != want {
			t.Errorf("the stored offset is %d, want %d", got, want)
		}
		if got := copied.do(sc.QueryPublisherSequence, "writer", copiedStream).Uint64(); got != source.last {
			t.Errorf("the publisher's sequence is %d, want %d", got, source.last)
		}
		got, times := copied.read(entries)
		for i := range want {
			if !reflect.DeepEqual(got[i], want[i]) || times[i] != wantTimes[i] {
				t.Fatalf("entry %d has offset %d and time %d, want %d and %d, or its content differs", i, got[i].Offset, times[i], want[i].Offset, wantTimes[i])
			}
		}
	}
	wantCopy()
	var audit json.RawMessage
	if check(t, warren.Request("GET", "warren/audit", "", &audit)); !bytes.Contains(audit, []byte("stream.copy_begun")) {
		t.Errorf("the stream was not marked as being copied: %s", audit)
	}
	files, err := filepath.Glob(filepath.Join(warren.Nodes[0].Dir, "log", "streams", "*.stream"))
	if err != nil || len(files) == 0 || len(files) > 5 {
		t.Errorf("about 3 MiB became %d segment files (%v), want 1 to 5", len(files), err)
	}

	// The source continues, and Warren restarts.
	ch := rabbit.Channel("/")
	check(t, ch.Confirm(false))
	filtered := amqp.Publishing{Body: []byte("e"), Headers: amqp.Table{"x-stream-filter-value": "red"}}
	confirm, err := ch.PublishWithDeferredConfirm("", copiedStream, false, false, filtered)
	check(t, err)
	confirm.Wait()
	source.publish(streamMessage("f"))
	source.store(3)
	entries, messages = entries+2, messages+2
	warren.Crash()
	warren.Restart()
	wantCopy()
	if red, _ := newStreamUser(t, warren).read(1, "filter.0", "red"); !bytes.Contains(red[0].Data, []byte("red")) {
		t.Errorf("a filtering consumer starts at offset %d, which has no filter value", red[0].Offset)
	}

	// Both brokers get a message, so one of them cannot keep its offset.
	target := newStreamUser(t, warren)
	target.do(sc.DeclarePublisher, uint8(0), "", copiedStream)
	target.publish(streamMessage("in Warren"))
	source.publish(streamMessage("late"))
	source.store(4)
	if q := m.finish(0).Comparison.Queues[0]; q.Moved != messages+1 || q.InWarren != messages+2 || !strings.Contains(q.Note, "later offsets") {
		t.Errorf("got %+v, want %d copied messages and a note about their offsets", q, messages+1)
	}
	if all, _ := target.read(entries + 2); !bytes.Contains(all[entries+1].Data, []byte("late")) || newStreamUser(t, warren).offset() != 3 {
		t.Errorf("the stream ends with %.20q, or its stored offset has changed", all[entries+1].Data)
	}
}
