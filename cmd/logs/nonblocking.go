package logs

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// writeWait is how long a caller waits for its line to be written.
	writeWait = 100 * time.Millisecond
	// backlogBytes limits the total size of lines queued for a stalled output. Further lines are dropped and counted.
	backlogBytes = 1 << 20
	// flushWait is how long Close waits for a stalled output.
	flushWait = time.Second
)

var errStalled = errors.New("the log output is not responding")

// nonblocking protects logging goroutines from a stalled output, such as a hung disk or a full pipe. Normally Write waits until the line is
// written. If a line takes longer than writeWait, later lines are queued in order until the output catches up.
type nonblocking struct {
	w    io.Writer
	lost *atomic.Uint64 // number of queued lines whose background write failed

	mu      sync.Mutex
	queue   []*queuedLine
	bytes   int           // total size of the queued lines and the line being written
	drained chan struct{} // closed when the queue becomes empty; nil while the queue is empty
}

type queuedLine struct {
	text    []byte
	result  chan error // buffered
	awaited bool       // whether Write is still waiting for the result; guarded by nonblocking.mu
}

func (n *nonblocking) Write(text []byte) (int, error) {
	n.mu.Lock()
	idle := n.drained == nil
	if !idle && n.bytes+len(text) > backlogBytes {
		n.mu.Unlock()
		return 0, errStalled
	}
	line := &queuedLine{text: bytes.Clone(text), result: make(chan error, 1), awaited: idle}
	n.queue, n.bytes = append(n.queue, line), n.bytes+len(text)
	if idle {
		n.drained = make(chan struct{})
		go n.drain()
	}
	n.mu.Unlock()
	if !idle {
		return len(text), nil
	}
	select {
	case err := <-line.result:
		return len(text), err
	case <-time.After(writeWait):
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	line.awaited = false
	select {
	case err := <-line.result:
		return len(text), err
	default:
		return len(text), nil
	}
}

// drain writes lines until the queue is empty.
func (n *nonblocking) drain() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(n.queue) > 0 {
		line := n.queue[0]
		n.queue[0], n.queue = nil, n.queue[1:]
		n.mu.Unlock()
		_, err := n.w.Write(line.text)
		n.mu.Lock()
		n.bytes -= len(line.text)
		if line.awaited {
			line.result <- err
		} else if err != nil {
			n.lost.Add(1)
		}
	}
	close(n.drained)
	n.drained = nil
}

// flush waits for the queued lines, at most flushWait.
func (n *nonblocking) flush() error {
	n.mu.Lock()
	drained := n.drained
	n.mu.Unlock()
	if drained != nil && !wait.Within(flushWait, drained) {
		return errStalled
	}
	return nil
}
