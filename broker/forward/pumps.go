package forward

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/internal/wait"
)

// batch is the result of one blocking read.
type batch[T any] struct {
	items []T
	err   error
}

// pump calls read in a loop and sends the results on a channel. It closes the channel after the first error or when ctx ends.
func pump[T any](ctx context.Context, wg *sync.WaitGroup, read func(context.Context) ([]T, error)) <-chan batch[T] {
	batches := make(chan batch[T])
	wg.Go(func() {
		defer close(batches)
		for {
			items, err := read(ctx)
			if !wait.Send(ctx, batches, batch[T]{items, err}) {
				return
			}
			if err != nil {
				return
			}
		}
	})
	return batches
}

// outlet is an open destination. Its goroutines keep the forwarder's loop from blocking on the network.
type outlet struct {
	Destination
	confirms <-chan batch[Confirm]
	sent     chan error // the result of the Send in progress
	sending  []*entry   // the messages of the Send in progress
	lastSeq  uint64

	send   func([]Message)
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func newOutlet(ctx context.Context, d Destination) *outlet {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	o := &outlet{Destination: d, sent: make(chan error, 1), cancel: cancel}
	o.confirms = pump(ctx, &o.wg, d.Confirms)
	o.send = func(messages []Message) { o.wg.Go(func() { o.sent <- d.Send(ctx, messages) }) }
	return o
}

// close closes the destination and returns the confirms that had not been read yet.
func (o *outlet) close(ctx context.Context) (confirms []Confirm) {
	stop := context.AfterFunc(ctx, o.cancel)
	defer stop()
	o.Close(ctx)
	for b := range o.confirms {
		confirms = append(confirms, b.items...)
	}
	o.cancel()
	o.wg.Wait()
	return confirms
}
