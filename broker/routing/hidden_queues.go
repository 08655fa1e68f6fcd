package routing

import (
	"errors"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// Headers used by the exchange types that have hidden queues.
const (
	DelayHeader   = "x-delay" // milliseconds
	noStoreHeader = "x-recent-history-no-store"
)

// MaxDelay is the longest x-delay, in milliseconds: ten years, like the longest TTL.
const MaxDelay = 315_360_000_000

var errDelayTooLong = errors.New("is more than 10 years")

// waits reports whether an x-delayed-message exchange must delay the message. If so, it routes the message to the exchange's hidden queue.
func (w *walk) waits(x *exchange) bool {
	id := x.definition.DelayQueue
	if id == 0 || w.waited || w.delay() <= 0 {
		return false
	}
	w.delayed = append(w.delayed, id)
	w.arrivals++
	return true
}

// delay returns the message's x-delay. It returns 0 if the header is missing or invalid. A publisher's message with an invalid delay is
// refused (see CheckDelay), but a dead-lettered or moved message must pass.
func (w *walk) delay() time.Duration {
	ms, ok := Delay(w.readHeaders())
	if !ok || ms <= 0 || ms > MaxDelay {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// Delay returns the x-delay header in milliseconds. As in RabbitMQ's plugin, a fraction is dropped.
func Delay(headers topology.Arguments) (ms int64, ok bool) {
	f, err := typed.Float(headers[DelayHeader])
	if err != nil || math.Abs(f) >= math.MaxInt64 {
		return 0, false
	}
	return int64(f), true
}

// CheckDelay returns the reason why a value of x-delay cannot be honored. A void, empty or boolean value means no delay, as in RabbitMQ's
// plugin.
func CheckDelay(value any) error {
	switch value {
	case nil, "", true, false:
		return nil
	}
	ms, err := typed.Float(value)
	if err == nil && ms > MaxDelay {
		return errDelayTooLong
	}
	return err
}

// remember routes the message to the hidden queue of an x-recent-history exchange. That history is replayed to future bindings.
func (w *walk) remember(x *exchange) {
	id := x.definition.HistoryQueue
	if id == 0 {
		return
	}
	if skip, _ := typed.Bool(w.readHeaders()[noStoreHeader]); !skip { // as in RabbitMQ, any value but true stores the message
		w.histories = append(w.histories, id)
	}
}
