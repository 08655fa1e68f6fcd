//go:build system

package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/restore"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// restoreNode sends the requests of a restore to one machine.
type restoreNode struct {
	m *Machine
	// uploaded, if set, is called before each read of the uploaded backup. Returning an error aborts the upload.
	uploaded func(bytes int) error
}

type watchedUpload struct {
	io.Reader
	bytes    int
	uploaded func(int) error
}

func (u *watchedUpload) Read(p []byte) (int, error) {
	if err := u.uploaded(u.bytes); err != nil {
		return 0, err
	}
	n, err := u.Reader.Read(p[:min(len(p), 64<<10)])
	u.bytes += n
	return n, err
}

func (n restoreNode) Exchange(ctx context.Context, method, path string, header http.Header, body io.Reader) ([]byte, error) {
	if n.uploaded != nil && header.Get("Content-Type") == backup.ContentType {
		body = &watchedUpload{Reader: body, uploaded: n.uploaded}
	}
	request, response := httptest.NewRequestWithContext(ctx, method, path, body), httptest.NewRecorder()
	if header != nil {
		request.Header = header
	}
	n.m.Node().API().ServeHTTP(response, request)
	if response.Code >= 300 {
		return nil, &control.Refusal{Code: response.Code, Reason: response.Body.String(), Body: response.Body.Bytes()}
	}
	return response.Body.Bytes(), nil
}

func (n restoreNode) must(t *testing.T, method, path, body string) []byte {
	t.Helper()
	response, err := n.Exchange(t.Context(), method, path, nil, strings.NewReader(body))
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	return response
}

func (n restoreNode) restore(t *testing.T, file []byte, opts restore.Options) (r *restore.Result, warnings string, err error) {
	opts.Warn, opts.Progress = func(text string) { warnings += text + "\n" }, func(string, int64) {}
	r, err = restore.Run(t.Context(), n, bytes.NewReader(file), opts)
	return r, warnings, err
}

// restorable describes the backup contents that a restore must preserve. Each queue's messages are listed in order.
func restorable(t *testing.T, file []byte) string {
	t.Helper()
	r, err := backup.NewReader(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	_, definitions, _ := strings.Cut(string(r.Header().Definitions), `"vhosts"`) // skip the users section, because the default user's password salt differs between clusters
	lines, section, place := []string{definitions}, backup.Queue{}, 0
	for {
		record, err := r.Next()
		switch record := record.(type) {
		case nil:
			if err != io.EOF {
				t.Fatal(err)
			}
			slices.Sort(lines)
			return strings.Join(lines, "\n")
		case *backup.Queue:
			section, place, record.Captured = *record, 0, time.Time{}
			if record.Kind != backup.KindStream {
				record.NextSeq = 0
			}
			lines = append(lines, fmt.Sprintf("%#v", *record))
		case *backup.Message:
			if place++; section.Kind != backup.KindStream {
				record.Seq = 0
			}
			lines = append(lines, fmt.Sprintf("%v %03d %+v", &section, place, *record))
		case *backup.Session:
			record.Disconnected = time.Time{} // ignore this field, because a restore disconnects every session
			lines = append(lines, fmt.Sprintf("%+v", record))
		default:
			lines = append(lines, fmt.Sprintf("%+v", record))
		}
	}
}

// inCluster calls f with a new cluster, in the caller's synctest bubble.
func inCluster(t *testing.T, size int, f func(c *Cluster)) {
	t.Helper()
	c := NewCluster(t, *seed+uint64(size), size)
	defer c.finish(t)
	withMQTT(c)
	c.Start()
	if !c.AwaitReady(time.Minute) {
		t.FailNow()
	}
	time.Sleep(5 * time.Second) // wait until all queue groups exist
	if !c.Await(30*time.Second, "all groups have their preferred leaders", c.settled) {
		t.FailNow()
	}
	f(c)
}

// fillWithEveryKind stores messages in every state that a backup can represent.
func fillWithEveryKind(t *testing.T, c *Cluster) {
	const hour = int32(3_600_000)
	node, p := restoreNode{m: c.Machines[0]}, c.Connect("publisher", c.Machines[0])
	declare := func(name string, arguments wire.Table) {
		p.Must(&wire.QueueDeclare{Queue: name, Durable: true, Arguments: arguments})
	}
	declare("work", wire.Table{"x-queue-type": "quorum", "x-message-ttl": hour})
	declare("dead", wire.Table{"x-queue-type": "quorum", "x-message-ttl": int32(0), "x-dead-letter-exchange": "amq.direct",
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
	declare("s", wire.Table{"x-queue-type": "stream", "x-max-length-bytes": int32(1), "x-stream-max-segment-size-bytes": int32(1)})
	declare("later", nil)
	declare("paused", nil)
	declare("out", nil)
	p.Must(&wire.ConfirmSelect{}, &wire.ExchangeDeclare{Exchange: "history", Type: "x-recent-history", Durable: true},
		&wire.ExchangeDeclare{Exchange: "delayed", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
		&wire.QueueBind{Exchange: "delayed", Queue: "out"})
	for _, id := range []string{"1", "2", "3"} {
		p.publishIDs("", "work", wire.Table{"n": int16(1)}, id)
		p.publishIDs("", "s", nil, id)
		p.AwaitConfirms(time.Second)
	}
	p.publishIDs("", "dead", nil, "expired")
	p.publishIDs("", "paused", nil, "waiting")
	p.publishIDs("", "later", wire.Table{"x-deliver-at": time.Now().Add(9 * time.Hour).UnixMilli()}, "scheduled")
	p.publishIDs("history", "key", nil, "recent")
	p.publishIDs("delayed", "key", wire.Table{"x-delay": hour}, "delayed")
	p.AwaitConfirms(time.Second)
	node.must(t, "PUT", "/api/queues/%2F/later/scheduled/scheduled", fmt.Sprintf(`{"deliver_at":%d}`, time.Now().Add(time.Hour).UnixMilli()))
	node.must(t, "PUT", "/api/queues/%2F/paused/pause", "")

	k := c.Connect("consumer", c.Machines[0])
	k.Must(&wire.BasicQos{PrefetchCount: 2}, &wire.BasicConsume{Queue: "work", ConsumerTag: "c"})
	k.Deliveries(2, time.Second)
	if err := k.Send(&wire.BasicReject{DeliveryTag: 1, Requeue: true}); err != nil {
		t.Fatal(err)
	}
	k.Deliveries(3, time.Second)

	device := connectMQTT(t, c, 0, mc.Persistent("device"), "CONNACK")
	device.exchange(mc.Subscribe("a/#", 1), "SUBACK #1 0x01")
	device.Close()
	retained, sender := mc.Publish(1, "a/b", "on", 1), connectMQTT(t, c, 0, mc.Clean(""), "CONNACK")
	defer sender.Close()
	retained.Retain = true
	sender.exchange(retained, "PUBACK #1")
	time.Sleep(5 * time.Second) // wait for the stream's retention limit to take effect
}

func TestEveryKindOfMessageIsRestoredIntoClustersOfOtherSizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var file []byte
		inCluster(t, 3, func(c *Cluster) {
			fillWithEveryKind(t, c)
			file = restoreNode{m: c.Machines[1]}.must(t, "GET", "/api/warren/backup", "")
		})
		want := restorable(t, file)
		for _, part := range []string{"State:2", "State:3", "Returned:1 Failed:1", "Returned:0 Failed:0 Delivered:true", "Paused:true", "Topic:a/b", "ClientID:device"} {
			if !strings.Contains(want, part) {
				t.Fatalf("the backup lacks %s:\n%s", part, want)
			}
		}
		copyInto := func(c *Cluster) {
			node := restoreNode{m: c.Machines[len(c.Machines)-1]}
			if r, _, err := node.restore(t, file, restore.Options{}); err != nil || r.Retained.Restored != 1 || r.Sessions.Restored != 1 {
				t.Fatalf("restore into %d nodes: %+v, %v", len(c.Machines), r, err)
			}
			file = node.must(t, "GET", "/api/warren/backup", "")
			if got := restorable(t, file); got != want {
				t.Fatalf("a cluster of %d nodes has:\n%s\nwant:\n%s", len(c.Machines), got, want)
			}
		}
		inCluster(t, 1, copyInto)
		inCluster(t, 3, func(c *Cluster) {
			copyInto(c)
			k := c.Connect("consumer", c.Machines[0])
			k.Must(&wire.BasicConsume{Queue: "work", ConsumerTag: "c"})
			if got := k.Deliveries(3, time.Second); !strings.HasPrefix(got, "1* 2* 3") {
				t.Errorf("work delivered %q", got)
			}
			k.PublishTo("s", "4")
			if got := readStream(c, "reader", c.Machines[0], int64(3), 9).Deliveries(1, time.Second); got != "4" {
				t.Errorf("offset 3 of the stream is %q", got)
			}
			device := connectMQTT(t, c, 1, mc.Persistent("device"), "CONNACK present")
			defer device.Close()
			device.exchange(nil, "PUBLISH #1 a/b=on q1")
			device.exchange(mc.Publish(1, "a/c", "new", 0), "PUBLISH a/c=new q0")
		})
	})
}

// numberedBackup builds a backup with one queue or stream named "q". Each message has 8 KiB and starts with its sequence number.
func numberedBackup(t *testing.T, kind backup.Kind, arguments string, messages int) []byte {
	var file bytes.Buffer
	w, err := backup.NewWriter(&file, backup.Header{ID: [16]byte{byte(kind)}, Created: time.Now(), Level: 3, Definitions: []byte(
		`{"queues":[{"vhost":"/","name":"q","type":"` + map[bool]string{true: "stream", false: "quorum"}[kind == backup.KindStream] +
			`","durable":true,"auto_delete":false,"arguments":` + arguments + `}]}`)})
	if err != nil {
		t.Fatal(err)
	}
	err = w.Write(&backup.Queue{VHost: "/", Name: "q", Kind: kind, Captured: time.Now(), NextSeq: uint64(2*messages + 9), Queued: uint64(messages)})
	for i := range messages {
		m := queue.Message{RoutingKey: "q", Properties: []byte{0, 0}, Body: fmt.Appendf(nil, "%-8192d", i), TTL: queue.NoTTL}
		err = errors.Join(err, w.Write(&backup.Message{Message: m, State: backup.Queued, Seq: uint64(2*i + 5), Enqueued: time.Now()}))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestResumedRestoreLoadsEachMessageOnceEvenIfTheLeaderCrashes(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		file := numberedBackup(t, backup.KindStream, `{"x-queue-type":"stream"}`, 700)
		interrupt := func(after int) func(int) error {
			return func(bytes int) error {
				if bytes >= after {
					return io.ErrUnexpectedEOF
				}
				return nil
			}
		}
		r, _, err := restoreNode{c.Machines[0], interrupt(2 << 20)}.restore(t, file, restore.Options{})
		if err == nil || r == nil || len(r.Incomplete) != 1 || r.Incomplete[0].Loaded == 0 || r.Incomplete[0].Loaded >= 700 {
			t.Fatalf("an interrupted restore: %+v, %v", r, err)
		}
		leader := c.Leads("q")
		node := restoreNode{m: c.Machines[c.other(leader)]}
		node.uploaded = func(bytes int) error {
			if bytes >= 4<<20 && c.Machines[leader].Node() != nil {
				time.Sleep(3 * linkLatency) // batches are now in flight, or committed but not yet confirmed
				c.Machines[leader].Crash()
			}
			return nil
		}
		if r, _, err := node.restore(t, file, restore.Options{}); err != nil || r.Messages != 700 || c.Machines[leader].Node() != nil {
			t.Fatalf("the resumed restore: %+v, %v", r, err)
		}
		if r, _, err := node.restore(t, file, restore.Options{}); err != nil || r.Skipped != 1 {
			t.Fatalf("the repeated restore: %+v, %v", r, err)
		}
		_, got, _ := strings.Cut(restorable(t, node.must(t, "GET", "/api/warren/backup", "")), "backup.Queue{")
		if _, want, _ := strings.Cut(restorable(t, file), "backup.Queue{"); got != want || want == "" {
			t.Errorf("the stream differs from its backup: %d lines, want %d", strings.Count(got, "\n"), strings.Count(want, "\n"))
		}
	})
}

func TestRestorePausesDuringADiskAlarmAndWarnsIfMaxLengthIsExceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inCluster(t, 1, func(c *Cluster) {
			node, file := restoreNode{m: c.Machines[0]}, numberedBackup(t, backup.KindQueue, `{"x-max-length":2,"x-queue-type":"quorum"}`, 3)
			limit := func(bytes string) { node.must(t, "PUT", "/api/warren/nodes/n1/limits/disk", `{"value":"`+bytes+`"}`) }
			limit("9999GB")
			r, _, err := node.restore(t, file, restore.Options{})
			if err == nil || !strings.Contains(err.Error(), "low on disk") || len(r.Incomplete) != 1 || r.Incomplete[0].Loaded != 0 {
				t.Fatalf("a restore during an alarm: %+v, %v", r, err)
			}
			node.uploaded = func(bytes int) error {
				if bytes == 0 {
					time.AfterFunc(10*time.Second, func() { limit("1MB") })
				}
				return nil
			}
			r, warnings, err := node.restore(t, file, restore.Options{})
			if err != nil || r.Messages != 3 || !strings.Contains(warnings, "3 messages exceed its limit of 2") {
				t.Fatalf("a restore when the alarm clears: %+v, %q, %v", r, warnings, err)
			}
		})
	})
}
