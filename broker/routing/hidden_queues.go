package routing

import (
	"math"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

// Headers used by the exchange types that have hidden queues.
const (
	delayHeader   = "x-delay" // milliseconds
	noStoreHeader = "x-recent-history-no-store"
)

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

// delay returns the message's x-delay. It returns 0 if the header is missing, invalid or above the maximum of RabbitMQ's plugin.
func (w *walk) delay() time.Duration {
	ms, ok := Delay(w.readHeaders())
	if !ok || ms <= 0 || ms > math.MaxUint32 {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// Delay returns the x-delay header in milliseconds. The header may be any numeric type or a string of digits.
func Delay(headers topology.Arguments) (ms int64, ok bool) {
	if ms, ok := topology.Integer(headers[delayHeader]); ok {
		return ms, true
	}
	switch v := headers[delayHeader].(type) {
	case float32:
		return truncate(float64(v))
	case float64:
		return truncate(v)
	case string:
		ms, err := strconv.ParseInt(v, 10, 64)
		return ms, err == nil
	}
	return 0, false
}

func truncate(f float64) (int64, bool) {
	if !(math.Abs(f) < math.MaxInt64) {
		return 0, false
	}
	return int64(f), true
}

// remember routes the message to the hidden queue of an x-recent-history exchange. That history is replayed to future bindings.
func (w *walk) remember(x *exchange) {
	if id := x.definition.HistoryQueue; id != 0 && w.readHeaders()[noStoreHeader] != true {
		w.histories = append(w.histories, id)
	}
}
