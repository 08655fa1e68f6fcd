package relay

import (
	"context"
	"io"
	"os"
	"time"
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
