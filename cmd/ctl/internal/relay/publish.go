// Package relay moves messages between a broker and a program's input or output, for warrenctl's publish, consume and tail commands.
//
// It knows nothing of flags or exit codes. It counts a message as published only after its confirm, and acknowledges a message only after
// the output has it.
package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// maxUnconfirmed limits the messages that are in flight.
	maxUnconfirmed = 256
	// finishTimeout limits the wait for outstanding confirms and acknowledgements after an interruption.
	finishTimeout = 5 * time.Second
)

// Input is a message to publish.
type Input struct {
	amqpclient.Message
	Line int // its position in the input; 0 if the input has no lines
}

// InputError is an error from the source of the messages.
type InputError struct{ error }

// ErrNotStored means that a message was rejected or not routed.
var ErrNotStored = errors.New("not every message was stored in a queue")

// Tally has the outcomes of the messages that were sent.
type Tally struct {
	Published  int `json:"published"` // confirmed and routed
	Unroutable int `json:"unroutable"`
	Rejected   int `json:"rejected"`
	// Unconfirmed messages were sent, but the broker reported no outcome. They may be in their queues.
	Unconfirmed int `json:"unconfirmed"`

	FirstFailedLine int `json:"first_failed_line,omitempty"` // the first line with a message that does not count as published
	LastSentLine    int `json:"last_sent_line,omitempty"`

	// A line that is in neither set was not published, or not as many times as requested.
	PublishedLines   Ranges `json:"published_lines,omitempty"`
	UnconfirmedLines Ranges `json:"unconfirmed_lines,omitempty"`
}

// Publish sends each message from next count times, until next returns io.EOF. It stops sending at the first failure, and then waits for
// the outstanding confirms. The error is nil only if every message was confirmed and routed. If ctx ends, a call of next may outlast Publish.
func Publish(ctx context.Context, ch *amqpclient.Channel, next func() (Input, error), count int) (Tally, error) {
	confirms, err := ch.EnableConfirms(ctx)
	if err != nil {
		return Tally{}, err
	}
	p := publisher{ch: ch, confirms: confirms, pending: make(map[uint64]int), accepted: make(map[permission]bool)}
	err = p.sendAll(ctx, next, count)
	if ctx.Err() == nil {
		err = cmp.Or(err, p.await(ctx, 0))
	}
	if ctx.Err() != nil {
		finishing, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
		defer cancel()
		err = cmp.Or(err, p.await(finishing, 0))
	}
	tally := p.result()
	if err == nil && tally.Unroutable+tally.Rejected > 0 {
		err = ErrNotStored
	}
	return tally, err
}

type publisher struct {
	ch       *amqpclient.Channel
	confirms *amqpclient.Inbox[amqpclient.Confirm]
	pending  map[uint64]int // the line of each unconfirmed message, by sequence number
	accepted map[permission]bool
	largest  int // the size of the largest body that was sent
	tally    Tally

	// Sending stops at the first failure, so maxUnconfirmed bounds these lists.
	failedLines, returnedLines []int
}

// permission holds the parts of a message for which the broker most often closes the channel.
type permission struct{ exchange, userID string }

// maxPermissions limits publisher.accepted.
const maxPermissions = 1024

type inputResult struct {
	Input
	err error
}

// readAhead calls next on its own goroutine, because a read of standard input cannot be interrupted.
func readAhead(ctx context.Context, next func() (Input, error)) <-chan inputResult {
	results := make(chan inputResult)
	go func() {
		for {
			in, err := next()
			if !wait.Send(ctx, results, inputResult{in, err}) {
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return results
}

func (p *publisher) sendAll(ctx context.Context, next func() (Input, error), count int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	inputs := readAhead(ctx, next)
	for !p.failed() {
		var err error
		select {
		case in := <-inputs:
			if in.err == io.EOF {
				return nil
			}
			if in.err != nil {
				return InputError{in.err}
			}
			err = p.send(ctx, in.Input, count)
		case <-p.confirms.Ready():
			err = p.poll()
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *publisher) send(ctx context.Context, in Input, count int) error {
	sent := 0
	defer func() {
		if sent > 0 && sent < count {
			p.fail(in.Line)
		}
	}()
	for sent < count {
		// A refusal closes the channel and loses the outstanding confirms. So a message is sent alone if it has a new exchange or user ID,
		// or if it is the largest so far and may exceed the broker's size limit.
		needs := permissionOf(&in.Message)
		known, window := p.accepted[needs] && len(in.Body) <= p.largest, 0
		if known {
			window = maxUnconfirmed - 1
		}
		if err := p.await(ctx, window); err != nil || p.failed() {
			return err
		}
		seq, err := p.ch.Publish(ctx, in.Message, true)
		if err != nil {
			return err
		}
		p.pending[seq], p.tally.LastSentLine = in.Line, in.Line
		p.largest = max(p.largest, len(in.Body))
		sent++
		p.ch.Conn().StartFlush()
		if known {
			continue
		}
		if err := p.awaitAlone(ctx, seq, needs); err != nil {
			return err
		}
	}
	return nil
}

// awaitAlone waits for the outcome of the only message in flight.
func (p *publisher) awaitAlone(ctx context.Context, seq uint64, needs permission) error {
	err := p.await(ctx, 0)
	if closed, ok := errors.AsType[*amqpclient.Error](err); ok && !closed.Connection {
		p.fail(p.pending[seq])
		delete(p.pending, seq)
		p.tally.Rejected++
	}
	if len(p.accepted) == maxPermissions {
		clear(p.accepted)
	}
	p.accepted[needs] = err == nil
	return err
}

func permissionOf(m *amqpclient.Message) permission {
	for flag, value := range wire.PropertyValues(m.Properties) {
		if flag == wire.HasUserID {
			return permission{m.Exchange, string(value)}
		}
	}
	return permission{exchange: m.Exchange}
}

// await waits until at most window messages are unconfirmed.
func (p *publisher) await(ctx context.Context, window int) error {
	for len(p.pending) > window {
		got, err := p.confirms.Receive(ctx, nil)
		if err != nil {
			return fmt.Errorf("waiting for confirms: %w", err)
		}
		p.record(got)
	}
	return nil
}

func (p *publisher) poll() error {
	got, err := p.confirms.Poll(nil)
	p.record(got)
	return err
}

func (p *publisher) record(confirms []amqpclient.Confirm) {
	for _, c := range confirms {
		switch {
		case !c.Ack:
			p.tally.Rejected++
			p.fail(p.pending[c.Seq])
		case c.Returned:
			p.tally.Unroutable++
			p.returnedLines = append(p.returnedLines, p.pending[c.Seq])
			p.fail(p.pending[c.Seq])
		default:
			p.tally.Published++
		}
		delete(p.pending, c.Seq)
	}
}

func (p *publisher) fail(line int) {
	p.failedLines = append(p.failedLines, line)
	if p.tally.FirstFailedLine == 0 || line < p.tally.FirstFailedLine {
		p.tally.FirstFailedLine = line
	}
}

func (p *publisher) failed() bool { return p.tally.Rejected+p.tally.Unroutable > 0 }

func (p *publisher) result() Tally {
	for _, line := range p.pending {
		p.fail(line)
	}
	t := p.tally
	t.Unconfirmed = len(p.pending)
	uncertain := slices.Collect(maps.Values(p.pending))
	if excess := t.Unroutable - int(p.ch.Returns()); excess > 0 { // one return marks all identical messages in flight
		t.Unroutable, t.Published = t.Unroutable-excess, t.Published+excess
		uncertain = append(uncertain, p.returnedLines...)
	}
	t.PublishedLines, t.UnconfirmedLines = rangesOf(p.failedLines).complement(t.LastSentLine), rangesOf(uncertain)
	return t
}
