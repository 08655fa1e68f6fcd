package amqp10

import (
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire10"
)

// output is a work item for the writer goroutine: either an encoded connection-level frame or a session with pending output.
type output struct {
	frame   []byte
	session *session
	follows uint64 // see session.otherOutcomesLocked
}

// outputBytes is the approximate memory used by one value of type output.
const outputBytes = 40

// batch is the writer's scratch space for one write.
type batch struct {
	head       []byte          // the first sections of the message that is being encoded
	deliveries []core.Delivery // deliveries whose last frame is in this write
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// encoder implements socket.Encoder.
type encoder struct {
	c     *conn
	batch *batch // nil between writes
}

func (e *encoder) Encode(out *socket.Output, o *output) {
	if o.session == nil {
		out.B = append(out.B, o.frame...)
	} else {
		if e.batch == nil {
			e.batch = batches.Get().(*batch)
		}
		if err := e.c.guarded(func() error { out.B = o.session.appendOutput(out.B, e.batch, o.follows, out.Now); return nil }); err != nil {
			e.c.abort(err)
		}
	}
}

func (e *encoder) Written([]output) {
	b := e.batch
	if b == nil {
		return
	}
	var written core.Written
	for i := range b.deliveries {
		written.Add(&b.deliveries[i])
	}
	written.Flush()
	clear(b.deliveries)
	b.deliveries, e.batch = b.deliveries[:0], nil
	if cap(b.head) <= turnBytes {
		batches.Put(b)
	}
}

// writeError is the close reason after a socket write has failed.
type writeError struct{ error }

func (e *encoder) Failed(err error) { e.c.cancel(writeError{err}) }

var emptyFrame = wire10.AppendFrame(nil, 0, nil)
