package bench

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// jsonResult is the expected JSON output. Scripts depend on its fields, so fields may only be added.
const jsonResult = `{
	"status": "completed", "error": "", "warnings": [],
	"settings": {
		"urls": ["amqp://guest@node1:5672/%2F"], "publishers": 1, "consumers": 1, "queues": 1, "queue_type": "quorum",
		"size_bytes": 12, "rate": 10, "confirm": 0, "prefetch": 1000, "autoack": false, "multi_ack_every": 1,
		"count": 0, "warmup_seconds": 0, "duration_seconds": 2
	},
	"elapsed_seconds": 2, "measured_seconds": 2, "cpu_seconds": 0,
	"messages": {
		"sent": 20, "confirmed": 0, "consumed": 20, "nacked": 0, "returned": 0, "redelivered": 0,
		"unsent": 0, "unconfirmed": 0, "undelivered": 0
	},
	"messages_per_second": {"sent": 10, "confirmed": 0, "consumed": 10},
	"send_delay": {"samples": 20, "min_ms": 0, "p50_ms": 0, "p75_ms": 0, "p95_ms": 0, "p99_ms": 0, "p999_ms": 0, "max_ms": 0},
	"confirm_latency": null,
	"end_to_end_latency": {
		"samples": 20, "min_ms": 1.004, "p50_ms": 1.004, "p75_ms": 1.004, "p95_ms": 1.004, "p99_ms": 1.004, "p999_ms": 1.004, "max_ms": 1.004
	},
	"blocked_notifications": 0, "remaining_queues": []
}`

func TestReports(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.URLs, f.cfg.Rate, f.cfg.Duration, f.cfg.ConfirmWindow = []string{"amqp://guest:guest@node1"}, 10, 2*time.Second, 0
		f.network.Latency("node1", "client", time.Millisecond)
		f.execute()
		f.wantOutcome("completed", "")
		f.result.CPUSeconds = 0 // CPU time is not virtual, so it varies between runs

		var out bytes.Buffer
		var got, want any
		if err := f.result.WriteJSON(&out); err != nil {
			f.Fatal(err)
		}
		if json.Unmarshal(out.Bytes(), &got) != nil || json.Unmarshal([]byte(jsonResult), &want) != nil || !reflect.DeepEqual(got, want) {
			f.Errorf("got %s", &out)
		}

		out.Reset()
		if err := f.result.WriteTable(&out); err != nil {
			f.Fatal(err)
		}
		table := strings.Join(strings.Fields(out.String()), " ")
		for _, want := range []string{"Run completed after 2.0 s", "consumed 20 10.0 0.00 Latency", "end-to-end 1.00 1.00", "scheduled send time"} {
			if !strings.Contains(table, want) {
				f.Errorf("no %q in\n%s", want, &out)
			}
		}
	})
}

func TestEveryJSONFieldIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/operate/load-testing.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range regexp.MustCompile(`"(\w+)":`).FindAllStringSubmatch(jsonResult, -1) {
		if !bytes.Contains(page, []byte("`"+field[1]+"`")) {
			t.Errorf("the page does not mention %s", field[1])
		}
	}
}

// loopback is a connection that discards writes, and returns the same bytes from every read.
type loopback struct {
	net.Conn
	frames []byte
}

func (l *loopback) Read(p []byte) (int, error)  { return copy(p, l.frames), nil }
func (l *loopback) Write(p []byte) (int, error) { return len(p), nil }

func TestMessagesDoNotAllocate(t *testing.T) {
	r, err := newRun(DefaultConfig(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	stream := new(loopback)
	c := &conn{link: &link{run: r}, stream: stream, frameMax: frameMaxWanted, writeLock: make(chan struct{}, 1)}
	c.frames = wire.NewReader(c, frameMaxWanted)
	p := &amqpPublisher{conn: c, methods: [][]byte{nil}, properties: []byte(persistentProperties)}
	p.publisher = &publisher{link: c.link, pending: map[uint64]time.Duration{}}
	k := &consumer{conn: c}
	c.idle = k.flush
	next := func(handle func(wire.Frame) error) {
		if f, err := c.readFrame(); err != nil || handle(f) != nil {
			t.Fatalf("frame %+v was not handled: %v", f, err)
		}
	}
	allocations := testing.AllocsPerRun(100, func() {
		if err := p.sendBatch(p.reserve(1, 0), 0); err != nil {
			t.Fatal(err)
		}
		stream.frames = wire.AppendAck(stream.frames[:0], channelID, p.lastTag, true)
		stream.frames = append(wire.AppendDeliver(stream.frames, channelID, "0", p.lastTag, false, "", "q"), p.buf...)
		next(p.handle)
		next(k.handle)
	})
	k.flush()
	if allocations != 0 || r.stats.confirmed.total.Load() != 101 || r.stats.recognized.Load() != 101 {
		t.Errorf("%v allocations per message, %d confirmed, %d consumed", allocations, r.stats.confirmed.total.Load(), r.stats.recognized.Load())
	}
}
