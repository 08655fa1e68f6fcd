package stream

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// rig is a server on an in-memory broker and network, in virtual time.
type rig struct {
	*coretest.Broker
	t       *testing.T
	streams *fakeStreams
	log     logBuffer

	// These may be changed until the first client connects.
	cfg       Config
	coreCfg   core.Config
	advertise Advertiser
	accept    func(*listener.Conn)

	platform string // the peer property of the clients that connect from now on

	network *memconn.Network
	broker  *core.Broker
	server  *Server
	stop    func() // returns when all connections have ended
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func run(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		f := &fakeStreams{definitions: b, logs: map[queue.ID]*fakeLog{}, changed: make(chan struct{})}
		r := &rig{Broker: b, t: t, streams: f, cfg: DefaultConfig(), coreCfg: b.Config(), accept: func(*listener.Conn) {}}
		r.cfg.Heartbeat = 0
		r.advertise = func(_ *listener.Conn, node string) (string, int) { return "host", 5552 }
		r.coreCfg.Publisher, r.coreCfg.Alarms, r.coreCfg.Streams = f, f, core.Streams{Readers: f, Tracking: f, Groups: f}
		r.coreCfg.Logger = slog.New(slog.NewTextHandler(&r.log, nil))
		test(t, r)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %T %+v, want %T %+v", got, got, want, want)
	}
}

func (r *rig) expectLog(text string) {
	r.t.Helper()
	synctest.Wait()
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if !strings.Contains(r.log.text.String(), text) {
		r.t.Fatalf("the log lacks %q:\n%s", text, &r.log.text)
	}
}

func (r *rig) start() {
	r.network, r.broker = memconn.New(), coretest.Run(r.t, r.coreCfg)
	r.server = must(New(r.broker, r.cfg, r.advertise))
	listeners := must(listener.NewServer(listener.Config{Logger: r.coreCfg.Logger}))
	endpoint := listener.Endpoint{Listener: must(r.network.Listen("server:1"))}
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := listeners.Serve(ctx, func(ctx context.Context, c *listener.Conn) {
			r.accept(c)
			r.server.Serve(ctx, c)
		}, endpoint); err != nil {
			r.t.Error(err)
		}
	})
	r.stop = func() {
		cancel()
		serving.Wait()
	}
	r.t.Cleanup(r.stop)
}

// stored returns the number of messages in a stream.
func (r *rig) stored(stream string) int {
	synctest.Wait()
	return int(must(r.streams.Bounds(r.t.Context(), r.Queue("/", stream).ID)).Next - 1)
}

// client reads only when a test expects a frame.
type client struct {
	net.Conn
	t      *testing.T
	lastID uint32 // correlation ID of the last frame received
}

func (r *rig) dial() *client {
	if r.network == nil {
		r.start()
	}
	c := &client{Conn: must(r.network.Dialer("client")(r.t.Context(), "server:1")), t: r.t}
	r.t.Cleanup(func() { c.Close() })
	return c
}

func plain(user, password string) *frame.SaslAuthenticate {
	return &frame.SaslAuthenticate{Mechanism: "PLAIN", Data: []byte("\x00" + user + "\x00" + password)}
}

// greet performs the steps before the login.
func (r *rig) greet() *client {
	r.t.Helper()
	c := r.dial()
	c.expectCode(&frame.PeerProperties{Properties: map[string]string{"connection_name": "test", "platform": r.platform}}, frame.OK)
	c.expectCode(new(frame.SaslHandshake), frame.OK)
	return c
}

// login performs the steps before Open, and accepts the server's tuning.
func (r *rig) login() *client {
	r.t.Helper()
	c := r.greet()
	c.expectCode(plain("guest", "guest"), frame.OK)
	c.send(c.next())
	return c
}

// connect opens a connection and creates the given streams.
func (r *rig) connect(streams ...string) *client {
	r.t.Helper()
	c := r.login()
	c.expectCode(&frame.Open{VHost: "/"}, frame.OK)
	for _, name := range streams {
		c.expectCode(&frame.Create{Stream: name}, frame.OK)
	}
	return c
}

// publisher returns a connection whose publisher 0 publishes to the new stream "s".
func (r *rig) publisher(reference string) *client {
	r.t.Helper()
	c := r.connect("s")
	c.expectCode(&frame.DeclarePublisher{Reference: reference, Stream: "s"}, frame.OK)
	return c
}

func (c *client) write(b []byte) {
	c.t.Helper()
	if _, err := c.Write(b); err != nil {
		c.t.Fatalf("write: %v", err)
	}
	synctest.Wait()
}

const requestID = 77

func (c *client) send(m frame.Command) {
	c.t.Helper()
	c.write(frame.Append(nil, requestID, m))
}

func (c *client) read(timeout time.Duration) (m frame.Command, err error) {
	c.SetReadDeadline(time.Now().Add(timeout))
	payload, err := frame.Read(c, nil, 1<<30)
	if err == nil {
		c.lastID, m, err = frame.Parse(payload)
	}
	return m, err
}

func (c *client) next() frame.Command {
	c.t.Helper()
	m, err := c.read(time.Hour)
	if err != nil {
		c.t.Fatalf("read: %v", err)
	}
	return m
}

func (c *client) call(m frame.Command) frame.Command {
	c.t.Helper()
	c.send(m)
	response := c.next()
	if response.Key() != m.Key()|frame.ResponseBit || c.lastID != requestID {
		c.t.Fatalf("%v got %T %+v with correlation ID %d", m.Key(), response, response, c.lastID)
	}
	return response
}

func (c *client) expectCode(m frame.Command, want frame.Code) {
	c.t.Helper()
	if got := reflect.ValueOf(c.call(m)).Elem().FieldByName("Code").Interface(); got != want {
		c.t.Fatalf("%v %+v: got %v, want %v", m.Key(), m, got, want)
	}
}

func (c *client) expect(want frame.Command) {
	c.t.Helper()
	equal(c.t, c.next(), want)
}

func (c *client) expectNothing() {
	c.t.Helper()
	m, err := c.read(time.Microsecond)
	if timeout, ok := err.(net.Error); !ok || !timeout.Timeout() {
		c.t.Fatalf("want an open, silent connection; got %T %+v, %v", m, m, err)
	}
}

func (c *client) expectEnd() {
	c.t.Helper()
	if m, err := c.read(time.Hour); err != io.EOF {
		c.t.Fatalf("want the end of the connection; got %T %+v, %v", m, m, err)
	}
}

func entry(id uint64, data string) frame.PublishEntry {
	return frame.PublishEntry{ID: id, Entry: frame.Entry{Data: []byte(data)}}
}

// publish sends one frame for publisher 0.
func (c *client) publish(entries ...frame.PublishEntry) {
	c.t.Helper()
	m := frame.Publish{Version: 1}
	for _, e := range entries {
		if e.HasFilter {
			m.Version = 2
		}
	}
	for _, e := range entries {
		m.Add(&e)
	}
	c.send(&m)
}

func (c *client) expectConfirms(want ...uint64) {
	c.t.Helper()
	var got []uint64
	for len(got) < len(want) {
		m := c.next()
		confirm, ok := m.(*frame.PublishConfirm)
		if !ok {
			c.t.Fatalf("got %T %+v, want confirms", m, m)
		}
		got = append(got, confirm.IDs...)
	}
	equal(c.t, got, want)
}

func (c *client) expectErrors(code frame.Code, ids ...uint64) {
	c.t.Helper()
	want := new(frame.PublishError)
	for _, id := range ids {
		want.Failures = append(want.Failures, frame.Failure{ID: id, Code: code})
	}
	c.expect(want)
}

func (c *client) expectDropped(stream string) {
	c.t.Helper()
	c.expect(&frame.MetadataUpdate{Code: frame.Unavailable, Stream: stream})
}

// store publishes messages one second apart, each as a chunk of its own.
func (c *client) store(messages ...string) {
	c.t.Helper()
	for _, data := range messages {
		time.Sleep(time.Second)
		c.publish(entry(0, data))
		c.expectConfirms(0)
	}
}

// subscribe adds subscription 0 to the stream "s". The properties alternate between key and value.
func (c *client) subscribe(start frame.OffsetSpec, credit uint16, properties ...string) {
	c.t.Helper()
	c.expectCode(subscription0(start, credit, properties...), frame.OK)
}

func subscription0(start frame.OffsetSpec, credit uint16, properties ...string) *frame.Subscribe {
	m := &frame.Subscribe{Stream: "s", Start: start, Credit: credit, Properties: map[string]string{}}
	for i := 0; i < len(properties); i += 2 {
		m.Properties[properties[i]] = properties[i+1]
	}
	return m
}

var first = frame.OffsetSpec{Type: frame.OffsetFirst}

func offset(n uint64) frame.OffsetSpec {
	return frame.OffsetSpec{Type: frame.OffsetAbsolute, Offset: n}
}

// chunk returns the next frame, which must be a Deliver, and the data of its entries.
func (c *client) chunk() (d *frame.Deliver, data []string) {
	c.t.Helper()
	m := c.next()
	d, ok := m.(*frame.Deliver)
	if !ok {
		c.t.Fatalf("got %T %+v, want a chunk", m, m)
	}
	records := 0
	for rest := d.Data; len(rest) > 0 && ok; {
		var e frame.Entry
		rest, ok = e.Cut(rest)
		data, records = append(data, string(e.Data)), records+int(max(e.Records, 1))
	}
	if !ok || len(data) != int(d.Entries) || records != int(d.Records) {
		c.t.Fatalf("the chunk announces %d entries and %d records, but has %d and %d", d.Entries, d.Records, len(data), records)
	}
	return d, data
}

func (c *client) expectChunk(first uint64, want ...string) *frame.Deliver {
	c.t.Helper()
	d, data := c.chunk()
	if d.First != first || !reflect.DeepEqual(data, want) {
		c.t.Fatalf("got %.50q at offset %d, want %.50q at %d", data, d.First, want, first)
	}
	return d
}
