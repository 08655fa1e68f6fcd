package relay

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/ctl/internal/jsonl"
)

// OutputError is a failure to format or write a message.
type OutputError struct{ error }

func (e OutputError) Unwrap() error { return e.error }

// output writes messages and reports when they are safe.
type output struct {
	w          io.Writer
	file, pipe *os.File // w, if it is a regular file or a pipe
}

func newOutput(w io.Writer) *output {
	o := &output{w: w}
	f, ok := w.(*os.File)
	if !ok {
		return o
	}
	info, err := f.Stat()
	switch {
	case err != nil: // the first write reports the problem
	case info.Mode().IsRegular():
		o.file = f
	case info.Mode()&os.ModeNamedPipe != 0:
		o.pipe = f
	}
	return o
}

// interruptGrace is how long a write may take to finish after an interruption.
const interruptGrace = 250 * time.Millisecond

// write writes b. It returns early if ctx ends while the write is blocked, and the output must not be used after that.
func (o *output) write(ctx context.Context, b []byte) error {
	done := make(chan error, 1)
	go func() {
		_, err := o.w.Write(b)
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		select {
		case err = <-done:
		case <-time.After(interruptGrace):
			return ctx.Err()
		}
	}
	if err != nil {
		return OutputError{err}
	}
	return nil
}

// handOver is like write, but also waits until the reader of a pipe has read b. Bytes that are still in a pipe are lost when its reader
// exits. Because a pipe then holds at most one message, a reader such as head cannot read ahead and discard messages either.
func (o *output) handOver(ctx context.Context, b []byte) error {
	if err := o.write(ctx, b); err != nil || o.pipe == nil {
		return err
	}
	return awaitDrained(ctx, o.pipe)
}

// sync flushes a regular file to its disk.
func (o *output) sync() error {
	if o.file == nil {
		return nil
	}
	if err := o.file.Sync(); err != nil {
		return OutputError{err}
	}
	return nil
}

// Line encodes a delivery as a JSON line, without the line feed. It moves the headers that the broker adds to a delivery into the line's
// "delivery" field, so that publishing the line restores the original message.
func Line(d amqpclient.Delivery, fromStream bool) ([]byte, error) {
	m := jsonl.Message{Exchange: &d.Exchange, RoutingKey: &d.RoutingKey, Properties: d.Properties, Body: d.Body, Delivery: map[string]any{}}
	var added []string
	if d.Redelivered {
		m.Delivery["redelivered"] = true
		added = append(added, "x-delivery-count", "x-acquired-count")
	}
	if fromStream {
		added = append(added, message.StreamOffset)
	}
	if err := moveHeaders(&m, added); err != nil {
		return nil, err
	}
	return jsonl.Encode(m)
}

func moveHeaders(m *jsonl.Message, names []string) error {
	if len(names) == 0 {
		return nil
	}
	p, err := wire.ParseAcceptedProperties(m.Properties)
	if err != nil {
		return err
	}
	before := len(p.Headers)
	for _, name := range names {
		if value, ok := p.Headers[name]; ok {
			m.Delivery[name] = message.JSONValue(value)
			delete(p.Headers, name)
		}
	}
	if len(p.Headers) == before {
		return nil
	}
	p.Present &^= wire.HasHeaders // omit the table if it is now empty
	m.Properties, err = p.Append(nil)
	return err
}

// WithoutUserID returns properties without the user_id property.
func WithoutUserID(properties []byte) ([]byte, error) {
	p, err := wire.ParseAcceptedProperties(properties)
	if err != nil {
		return nil, err
	}
	p.UserID, p.Present = "", p.Present&^wire.HasUserID
	return p.Append(nil)
}
