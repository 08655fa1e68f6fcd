package sim

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// rpcClass is a kind of traffic between nodes. All classes share one TCP connection. One class can still overtake another, because a node
// handles each class in separate goroutines.
type rpcClass int

const (
	heartbeats rpcClass = iota
	appends
	metaAppends // the meta group's Raft appends; a delay of the general class appends also applies to them
	otherCalls  // votes, snapshots, metadata requests, and forwarded publishes and settlements
	rpcClasses
)

func classOf(method string) rpcClass {
	switch method {
	case "/warren.v1.Raft/Link":
		return heartbeats
	case "/warren.v1.Raft/Append":
		return appends
	}
	return otherCalls
}

// rpcDelays holds the extra latency of requests, by class and direction.
type rpcDelays struct {
	mu       sync.Mutex
	by       map[rpcRoute]time.Duration
	lagUntil map[string]time.Time // time at which the meta group's appends resume, by host
}

type rpcRoute struct {
	from, to string // hosts
	class    rpcClass
}

func (d *rpcDelays) of(r rpcRoute) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.class != metaAppends {
		return d.by[r]
	}
	r.class = appends
	return max(d.by[r], time.Until(d.lagUntil[r.to]))
}

// lagMetadata withholds the meta group's entries from a machine for a while. Heartbeats and queue groups are not affected.
func (c *Cluster) lagMetadata(m *Machine, d time.Duration) {
	c.logger.Info("-- metadata lags", "node", m.Name, "for", d)
	c.delays.mu.Lock()
	defer c.delays.mu.Unlock()
	if c.delays.lagUntil == nil {
		c.delays.lagUntil = make(map[string]time.Time)
	}
	c.delays.lagUntil[m.host] = time.Now().Add(d)
}

// delayClass delays one class of requests on the links. Overlapping delays add up.
func (c *Cluster) delayClass(links []link, class rpcClass, by time.Duration) (restore func()) {
	add := func(by time.Duration) {
		c.delays.mu.Lock()
		defer c.delays.mu.Unlock()
		if c.delays.by == nil {
			c.delays.by = make(map[rpcRoute]time.Duration)
		}
		for _, l := range links {
			c.delays.by[rpcRoute{c.Machines[l.from].host, c.Machines[l.to].host, class}] += by
		}
	}
	add(by)
	return func() { add(-by) }
}

// delayRPCs delays one class of a node's requests: outgoing, incoming or both.
func (c *Cluster) delayRPCs(f Fault) {
	class := map[string]rpcClass{"slowbeats": heartbeats, "slowappends": appends, "slowcalls": otherCalls}[f.Kind]
	from, to := c.linksFrom(f.On), c.linksTo(f.On)
	links := [][]link{from, to, slices.Concat(from, to)}[f.For%3] // the fault's random duration also selects the direction
	c.logger.Info("-- "+f.Kind+" begins", "links", links, "by", f.With)
	defer c.logger.Info("-- "+f.Kind+" ends", "links", links)
	defer c.delayClass(links, class, f.With)()
	time.Sleep(f.For + f.With)
}

// overtake delays Raft appends but not heartbeats, so that a deposed leader hears of the new term long before it gets any entries.
func (c *Cluster) overtake(f Fault) {
	c.logger.Info("-- heartbeats overtake appends", "node", c.Machines[f.On].Name, "by", f.With)
	defer c.delayClass(c.linksTo(f.On), appends, f.With)()
	heal := c.Isolate(f.On)
	time.Sleep(time.Second + f.For)
	heal()
	time.Sleep(2 * f.With)
}

const frameHeaderBytes = 9

// rpcConn is the client side of an unencrypted gRPC connection. It delays HTTP/2 DATA frames by rpcClass and preserves the order within
// each class. Other frames are not delayed.
type rpcConn struct {
	net.Conn
	delays *rpcDelays
	route  rpcRoute

	// writing is a lock for the fields below. Its holder may block on a socket write until virtual time advances. A sync.Mutex would
	// deadlock, because the virtual clock stops while any goroutine waits for a mutex.
	writing chan struct{}
	preface int    // remaining bytes of the HTTP/2 connection preface
	partial []byte // an incomplete frame
	headers *hpack.Decoder
	opening uint32              // ID of the HTTP/2 stream whose headers are being decoded
	classes map[uint32]rpcClass // class by HTTP/2 stream ID; only for heartbeats and appends
	held    [rpcClasses][]heldFrame
}

type heldFrame struct {
	bytes []byte
	due   time.Time
}

func newRPCConn(nc net.Conn, delays *rpcDelays) net.Conn {
	from, _, _ := strings.Cut(nc.LocalAddr().String(), ":")
	to, _, _ := strings.Cut(nc.RemoteAddr().String(), ":")
	c := &rpcConn{
		Conn: nc, delays: delays, route: rpcRoute{from: from, to: to},
		writing: make(chan struct{}, 1), preface: len(http2.ClientPreface), classes: make(map[uint32]rpcClass),
	}
	c.headers = hpack.NewDecoder(4096, func(h hpack.HeaderField) {
		if class := classOf(h.Value); h.Name == ":path" && class != otherCalls {
			c.classes[c.opening] = class
		}
		if h.Name == "warren-group" && h.Value == "0" && c.classes[c.opening] == appends {
			c.classes[c.opening] = metaAppends
		}
	})
	return c
}

func (c *rpcConn) Write(b []byte) (int, error) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	n := min(c.preface, len(b))
	c.preface -= n
	pass, rest := slices.Clone(b[:n]), b[n:]
	if len(c.partial) > 0 {
		rest = append(c.partial, rest...)
	}
	for len(rest) >= frameHeaderBytes {
		size := frameHeaderBytes + int(binary.BigEndian.Uint32(rest)>>8)
		if len(rest) < size {
			break
		}
		held, err := c.hold(rest[:size])
		if err != nil {
			return 0, err
		}
		if !held {
			pass = append(pass, rest[:size]...)
		}
		rest = rest[size:]
	}
	c.partial = bytes.Clone(rest)
	if _, err := c.Conn.Write(pass); err != nil {
		return 0, err
	}
	return len(b), nil
}

// hold buffers a frame if its traffic class is being delayed, or if earlier frames of that class are still buffered.
func (c *rpcConn) hold(frame []byte) (bool, error) {
	stream := binary.BigEndian.Uint32(frame[5:])
	switch http2.FrameType(frame[3]) {
	case http2.FrameHeaders, http2.FrameContinuation: // the whole payload is a header block, because gRPC uses neither padding nor priorities
		c.opening = stream
		if _, err := c.headers.Write(frame[frameHeaderBytes:]); err != nil {
			return false, fmt.Errorf("decode the headers of stream %d: %w", stream, err)
		}
		return false, nil
	case http2.FrameData:
	default:
		return false, nil
	}
	route, known := c.route, false
	if route.class, known = c.classes[stream]; !known {
		route.class = otherCalls
	}
	delay, queue := c.delays.of(route), &c.held[route.class]
	if delay == 0 && len(*queue) == 0 {
		return false, nil
	}
	*queue = append(*queue, heldFrame{bytes.Clone(frame), time.Now().Add(delay)})
	if delay > 0 { // an undelayed frame needs no timer: it is released with the held frame ahead of it
		time.AfterFunc(delay, func() { c.release(queue) })
	}
	return true, nil
}

// release sends all due frames from the head of the queue.
func (c *rpcConn) release(queue *[]heldFrame) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	for len(*queue) > 0 && !(*queue)[0].due.After(time.Now()) {
		if _, err := c.Conn.Write((*queue)[0].bytes); err != nil {
			*queue = nil // the connection is broken, and its reader gets the same error
			return
		}
		*queue = (*queue)[1:]
	}
}
