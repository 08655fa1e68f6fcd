package forward

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// world simulates a source queue and a destination in memory. Messages are numbered from 1.
type world struct {
	t       *testing.T
	mu      sync.Mutex
	changed chan struct{}

	total, delivered, prefetch, size int
	properties                       []byte // if set, messages are marked redelivered and have these properties
	acked                            map[uint64]bool
	opened, canceled, noAck          bool
	sourceErr                        error

	respond          func(n int) (Outcome, error)
	unreachable      error
	silent           bool // confirms are withheld
	attempts, dials  int
	stored           []int
	confirms         []Confirm
	seq              uint64
	destinationErr   error
	earlyAcksAllowed bool

	stats Stats
	stop  context.CancelCauseFunc
	done  chan error
}

func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	close(w.changed)
	w.changed = make(chan struct{})
}

// await waits until ready returns true. It calls ready with the lock held.
func (w *world) await(ctx context.Context, ready func() bool) error {
	for {
		w.mu.Lock()
		ok, changed := ready(), w.changed
		w.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

type fakeSource struct{ *world }

func (w fakeSource) Receive(ctx context.Context) (messages []Message, err error) {
	if err := w.await(ctx, func() bool {
		if err = w.sourceErr; err == nil && w.canceled {
			err = io.EOF
		}
		for err == nil && len(messages) < 10 && w.delivered < w.total && (w.noAck || w.delivered-len(w.acked) < w.prefetch) {
			w.delivered++
			messages = append(messages, Message{
				Tag: uint64(w.delivered), RoutingKey: strconv.Itoa(w.delivered), Body: make([]byte, w.size),
				Redelivered: w.properties != nil, Properties: w.properties,
			})
		}
		return err != nil || messages != nil
	}); err != nil {
		return nil, err
	}
	return messages, err
}

func (w fakeSource) Ack(tags []uint64) (err error) {
	w.do(func() {
		if err = w.sourceErr; err != nil {
			return
		}
		for _, tag := range tags {
			if w.acked[tag] || (!w.earlyAcksAllowed && (w.silent || !slices.Contains(w.stored, int(tag)))) {
				w.t.Errorf("message %d was acknowledged twice or before its confirm", tag)
			}
			w.acked[tag] = true
		}
	})
	return err
}

func (w fakeSource) Cancel() error               { w.do(func() { w.canceled = true }); return nil }
func (w fakeSource) Close(context.Context) error { return nil }

type fakeDestination struct{ *world }

func (w fakeDestination) Send(_ context.Context, messages []Message) (err error) {
	w.do(func() {
		for _, m := range messages {
			n, _ := strconv.Atoi(m.RoutingKey)
			w.seq++
			w.attempts++
			outcome := Accepted
			if err = w.destinationErr; err == nil && w.respond != nil {
				outcome, err = w.respond(n)
			}
			if err != nil {
				w.destinationErr, w.confirms = err, nil
				return
			}
			if outcome == Accepted {
				w.stored = append(w.stored, n)
			}
			w.confirms = append(w.confirms, Confirm{w.seq, outcome})
		}
	})
	return err
}

func (w fakeDestination) Confirms(ctx context.Context) (confirms []Confirm, err error) {
	if err := w.await(ctx, func() bool {
		if err = w.destinationErr; !w.silent {
			confirms, w.confirms = w.confirms, nil
		}
		return err != nil || confirms != nil
	}); err != nil {
		return nil, err
	}
	return confirms, err
}

func (w fakeDestination) Blocked() (bool, <-chan struct{}) { return false, nil }
func (w fakeDestination) Close(context.Context)            { w.do(func() { w.destinationErr = io.ErrClosedPipe }) }

func (w *world) start(cfg Config) {
	var ctx context.Context
	ctx, w.stop = context.WithCancelCause(w.t.Context())
	cfg.Report = func(s Stats) { w.do(func() { w.stats = s }) }
	from := func(_ context.Context, prefetch int, noAck bool) (Source, error) {
		w.do(func() { w.opened, w.prefetch, w.noAck = true, prefetch, noAck })
		return fakeSource{w}, nil
	}
	to := func(context.Context) (_ Destination, err error) {
		w.do(func() { w.dials, w.seq, w.confirms, w.destinationErr, err = w.dials+1, 0, nil, nil, w.unreachable })
		return fakeDestination{w}, err
	}
	go func() {
		_, err := Run(ctx, from, to, cfg)
		w.done <- err
	}()
	synctest.Wait()
}

// after lets virtual time pass, and returns when everything is idle again.
func after(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (w *world) want(what string, got, want any) {
	w.t.Helper()
	if got != want {
		w.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// wantMoved checks that exactly the first n messages were stored once and acknowledged.
func (w *world) wantMoved(n int) {
	w.t.Helper()
	stored := slices.Sorted(slices.Values(w.stored))
	if len(stored) != n || len(slices.Compact(stored)) != n || stored[n-1] != n || len(w.acked) != n {
		w.t.Errorf("stored %v and acknowledged %d, want each of the first %d once", w.stored, len(w.acked), n)
	}
}

func scenario(t *testing.T, name string, total int, f func(*world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f(&world{t: t, total: total, changed: make(chan struct{}), acked: map[uint64]bool{}, done: make(chan error, 1)})
		})
	})
}

func TestForwarding(t *testing.T) {
	scenario(t, "messages keep their order", 500, func(w *world) {
		w.start(Config{Prefetch: 30})
		w.wantMoved(500)
		w.want("in order", slices.IsSorted(w.stored), true)
		w.want("stats", w.stats, Stats{Forwarded: 500, Acked: 500})
	})
	scenario(t, "a limit is exact", 500, func(w *world) {
		w.start(Config{Prefetch: 30, Limit: 77})
		w.want("error", <-w.done, nil)
		w.wantMoved(77)
		w.want("complete", w.stats.Complete, true)
	})
	scenario(t, "an idle source can finish the work", 5, func(w *world) {
		w.start(Config{Limit: 77, Finished: func(context.Context) (bool, error) { return true, nil }})
		w.want("error", <-w.done, nil)
		w.wantMoved(5)
		w.want("complete", w.stats.Complete, true)
	})
	scenario(t, "deliveries are read while Finished waits for a reply behind them", 0, func(w *world) {
		w.start(Config{Finished: func(ctx context.Context) (bool, error) {
			w.do(func() { w.total = 50 })
			return true, w.await(ctx, func() bool { return w.delivered == w.total })
		}})
		w.want("error", <-w.done, nil)
		w.wantMoved(50)
		w.want("complete", w.stats.Complete, true)
	})
	scenario(t, "a stop does not wait for Finished", 0, func(w *world) {
		w.start(Config{Finished: func(ctx context.Context) (bool, error) { <-ctx.Done(); return false, ctx.Err() }})
		after(time.Minute)
		w.stop(nil)
		w.want("error", <-w.done, nil)
	})
	scenario(t, "memory is bounded", 500, func(w *world) {
		w.size, w.silent = 100, true
		w.start(Config{MaxBytes: 2000})
		w.want("pending", w.stats.Pending, 20)
		w.want("taken from the source", w.delivered, 20)
		w.do(func() { w.silent = false })
		synctest.Wait()
		w.wantMoved(500)
	})
	scenario(t, "no-ack is bounded and forwards all that was delivered", 500, func(w *world) {
		w.silent = true
		w.start(Config{AckMode: NoAck, Prefetch: 15})
		w.want("pending", w.stats.Pending, 20)
		w.stop(nil)
		w.do(func() { w.silent = false })
		w.want("error", <-w.done, nil)
		w.want("stored", len(w.stored), w.delivered)
		w.want("acknowledged", len(w.acked), 0)
	})
	scenario(t, "on-publish does not wait for confirms", 5, func(w *world) {
		w.silent, w.earlyAcksAllowed = true, true
		w.start(Config{AckMode: OnPublish})
		w.wantMoved(5)
		w.do(func() { w.silent = false })
	})
	scenario(t, "skipped and unroutable messages are dropped", 3, func(w *world) {
		w.earlyAcksAllowed = true
		w.respond = func(int) (Outcome, error) { return Unroutable, nil }
		w.start(Config{Rewrite: func(m *Message) error { return map[uint64]error{2: ErrSkip}[m.Tag] }})
		w.want("stats", w.stats, Stats{Dropped: 3, Acked: 3})
		w.want("attempts", w.attempts, 2)
	})
	for name, cfg := range map[string]Config{"message rate": {MessageRate: 10}, "byte rate": {ByteRate: 1000}} {
		scenario(t, name, 500, func(w *world) {
			w.size = 100
			w.start(cfg)
			after(10 * time.Second)
			w.want("stored", len(w.stored), 101)
			w.stop(nil)
			w.want("error", <-w.done, nil)
			w.wantMoved(w.delivered)
			w.want("the prefetch covers a second", w.delivered <= 111, true)
		})
	}
}

func TestStop(t *testing.T) {
	scenario(t, "it finishes all deliveries", 500, func(w *world) {
		w.silent = true
		w.start(Config{Prefetch: 30})
		w.stop(nil)
		after(5 * time.Second)
		w.do(func() { w.silent = false })
		w.want("error", <-w.done, nil)
		w.wantMoved(30)
	})
	for cause, timeout := range map[error]time.Duration{context.Canceled: defaultStopTimeout, io.EOF: urgentStopTimeout} {
		scenario(t, "it gives up after "+timeout.String(), 500, func(w *world) {
			w.silent = true
			w.start(Config{UrgentCauses: []error{io.EOF}})
			start := time.Now()
			w.stop(cause)
			w.want("failed", <-w.done != nil, true)
			w.want("duration", time.Since(start), timeout)
			w.want("acknowledged", len(w.acked), 0)
		})
	}
}

func TestRefusedMessagesAreHeldAndRetriedWithBackoff(t *testing.T) {
	for name, outcome := range map[string]Outcome{"nacked": Nacked, "cannot route": Unroutable} {
		scenario(t, name, 100, func(w *world) {
			w.respond = func(n int) (Outcome, error) { return map[int]Outcome{7: outcome}[n], nil }
			w.start(Config{Prefetch: 10, KeepUnroutable: true})
			after(10 * time.Minute)
			w.want("acknowledged", len(w.acked), 99)
			w.want("state", w.stats.State, Retrying)
			w.want("reason", strings.Contains(w.stats.Reason, name), true)
			w.want("few retries", w.stats.Retries > 20 && w.stats.Retries < 30, true)
			w.do(func() { w.respond = nil })
			after(maxRetryDelay)
			w.wantMoved(100)
			w.want("state", w.stats.State, Running)
		})
	}
}

func TestForwardingFailureScenarios(t *testing.T) {
	broken := errors.New("broken")
	scenario(t, "nothing is consumed without a destination", 5, func(w *world) {
		w.unreachable = broken
		w.start(Config{ReconnectDelay: time.Second})
		w.want("error", errors.Is(<-w.done, broken), true)
		w.want("source opened", w.opened, false)
	})
	scenario(t, "a failed destination ends the run without a reconnect delay", 5, func(w *world) {
		w.respond = func(int) (Outcome, error) { return 0, broken }
		w.start(Config{})
		w.want("error", errors.Is(<-w.done, broken), true)
		w.want("acknowledged", len(w.acked), 0)
	})
	scenario(t, "the source is kept while the destination is down", 100, func(w *world) {
		w.respond = func(int) (Outcome, error) { w.unreachable = broken; return 0, broken }
		w.start(Config{ReconnectDelay: time.Second})
		after(10 * time.Minute)
		w.want("state", w.stats.State, Reconnecting)
		w.want("reason", w.stats.Reason, "destination: broken")
		w.want("dials", w.dials, 15)
		w.do(func() { w.respond, w.unreachable = nil, nil })
		after(maxReconnectDelay)
		w.wantMoved(100)
		w.want("in order", slices.IsSorted(w.stored), true)
	})
	scenario(t, "a message that closes the channel does not multiply its neighbors", 10, func(w *world) {
		w.respond = func(n int) (Outcome, error) { return Accepted, map[int]error{5: broken}[n] }
		w.start(Config{ReconnectDelay: time.Second})
		after(time.Hour)
		w.want("stored", len(w.stored), 3*4)
		w.want("acknowledged", len(w.acked), 4)
		w.do(func() { w.respond = nil })
		after(maxReconnectDelay)
		w.want("acknowledged", len(w.acked), 10)
	})
	scenario(t, "a message that cannot be rewritten stays at the source", 100, func(w *world) {
		w.respond = func(n int) (Outcome, error) { return map[int]Outcome{6: Nacked}[n], nil }
		w.start(Config{ReconnectDelay: time.Second, Rewrite: func(m *Message) error { return map[uint64]error{5: broken}[m.Tag] }})
		w.do(func() { w.respond = nil })
		after(time.Minute)
		w.want("acknowledged", len(w.acked), 99)
		w.want("sent", slices.Contains(w.stored, 5), false)
		w.want("state", w.stats.State, Retrying)
		w.stop(nil)
		w.want("error", <-w.done, nil)
	})
	for name, headers := range map[string]wire.Table{"counts": {"x-delivery-count": int64(1)}, "does not count": nil} {
		scenario(t, "the lost source "+name+" deliveries", 10, func(w *world) {
			w.properties, _ = wire.Properties{Headers: headers}.Append(nil)
			w.respond = func(int) (Outcome, error) { return Nacked, nil }
			w.start(Config{})
			w.do(func() { w.sourceErr = broken })
			after(time.Hour)
			w.want("returned while messages are refused", len(w.done) == 1, headers == nil)
			w.do(func() { w.respond = nil })
			w.want("error", errors.Is(<-w.done, broken), true)
			w.want("duplicates", len(w.stored), len(headers))
		})
	}
}

func TestSetPropertyChangesNothingElse(t *testing.T) {
	encode := func(p wire.Properties) []byte {
		raw, err := p.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	base := wire.Properties{ContentType: "a", Headers: wire.Table{"k": "v"}, Priority: 3, Timestamp: time.Unix(7, 0), AppID: "app"}
	with, other := base, base
	with.UserID, other.UserID = "u", "other"
	for _, c := range []struct {
		from, want wire.Properties
		value      []byte
	}{{base, with, []byte("\x01u")}, {other, with, []byte("\x01u")}, {with, base, nil}, {base, base, nil}} {
		if got := SetProperty(encode(c.from), wire.HasUserID, c.value); !bytes.Equal(got, encode(c.want)) {
			t.Errorf("SetProperty(%+v, %q) = %q, want %q", c.from, c.value, got, encode(c.want))
		}
	}
}

func TestAckWithMultipleFlagNeverCoversAnUnforwardedMessage(t *testing.T) {
	s := amqpSource{unacked: []uint64{1, 2, 3, 4, 5, 6, 7}}
	for _, c := range []struct {
		tags   []uint64
		oldest int
	}{{[]uint64{1, 2, 4}, 2}, {[]uint64{5, 6}, 0}, {[]uint64{3, 7}, 2}} {
		if got := s.remove(c.tags); got != c.oldest {
			t.Errorf("remove(%v) = %d, want %d", c.tags, got, c.oldest)
		}
	}
}
