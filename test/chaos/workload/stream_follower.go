package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/streamconn"
	"github.com/warrenmq/warren/test/streamclient"
)

// follower reads the end of a stream over the stream protocol, for the whole campaign.
type follower struct {
	*streamWorkload
	name, stream string
	node         int
	properties   streamclient.Map
	moves        bool // changes its node now and then; other followers keep their connections, so that a reconnect cannot hide a stall
	stores       bool // stores its offset, and resumes from the stored one
	grouped      bool // is a single active consumer
	rng          *rand.Rand

	sub     *streamSubscription // the newest subscription, if any
	highest int64               // the highest offset that the main reader of eventStream has stored
}

func (w *streamWorkload) followers() []*follower {
	all := []*follower{
		{name: eventStream, stream: eventStream, node: 3, stores: true},
		{name: filteredReader, stream: eventStream, node: 1, moves: true, properties: streamclient.Map{"filter.0", filterValue}},
		{name: retainedStream, stream: retainedStream, node: 1},
	}
	for i, partition := range []string{partition0, partition1, partition0, partition1} {
		all = append(all, &follower{name: partition, stream: partition, node: w.after(1, i), moves: true, stores: true, grouped: true,
			properties: streamclient.Map{"single-active-consumer", "true", "name", superStream, "super-stream", superStream}})
	}
	for i, f := range all {
		f.streamWorkload, f.rng = w, w.random(fmt.Sprint("follower", i))
	}
	return all
}

func (f *follower) run(ctx context.Context) {
	for ok := true; ok; ok = sleep(ctx, retryDelay) {
		f.noteEnd(f.name, f.node, f.withStreamConn(ctx, f.node, f.follow))
		if f.moves {
			f.node = f.after(f.node, 1)
		}
	}
}

func (f *follower) follow(conn *streamconn.Conn) (err error) {
	var deadline time.Time
	if f.moves {
		deadline = time.Now().Add(between(f.rng, time.Second, longestStay))
	}
	if f.grouped {
		f.sub = nil
		err = conn.Subscribe(f.stream, streamclient.Next, streamCredit, f.properties)
	} else if err = f.resume(conn); err == nil {
		err = f.sub.subscribe(conn, f.properties)
	}
	for err == nil {
		var event any
		event, err = conn.Next(deadline)
		if err != nil || event == nil {
			break
		}
		switch e := event.(type) {
		case streamconn.Chunk:
			err = f.process(conn, e)
		case streamconn.ConsumerUpdate:
			err = f.update(conn, e)
		}
	}
	return err
}

// resume prepares the next subscription.
func (f *follower) resume(conn *streamconn.Conn) error {
	e := history.Event{Target: f.stream, Queue: f.name, Node: f.node, From: history.FromOffset}
	if f.stores {
		stored, err := f.queryOffset(conn, f.node, f.name, f.stream)
		if err != nil {
			return err
		}
		e.Offset = stored + 1
	} else if f.sub != nil {
		e.Offset = f.sub.next
	}
	f.sub = f.newSubscription(e)
	return nil
}

func (f *follower) update(conn *streamconn.Conn, u streamconn.ConsumerUpdate) error {
	if !u.Active {
		f.sub = nil
		return conn.Respond(u, streamclient.Next)
	}
	if err := f.resume(conn); err != nil {
		return err
	}
	f.rec.Record(f.sub.start)
	return conn.Respond(u, streamclient.Offset(f.sub.start.Offset))
}

func (f *follower) process(conn *streamconn.Conn, c streamconn.Chunk) error {
	if f.sub == nil {
		return fmt.Errorf("%w: an inactive member of %s got a chunk", streamconn.ErrMalformed, f.name)
	}
	if err := f.sub.recordChunk(conn, c); err != nil || !f.stores {
		return err
	}
	if f.name != eventStream {
		return f.store(conn)
	}
	f.mu.Lock()
	f.chunks = append(f.chunks, chunkStart{c.First, c.Timestamp})
	f.mu.Unlock()
	if f.sub.next <= f.highest { // after a reconnect, the pinned reader may repeat messages, but it must not store a lower offset
		return nil
	}
	f.highest = f.sub.next - 1
	return f.store(conn)
}

func (f *follower) store(conn *streamconn.Conn) error {
	f.sub.recordStore()
	return conn.StoreOffset(f.name, f.stream, f.sub.next-1)
}
