package policy

import (
	"math"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// Control describes one of the numbers in queue.Controls. It is both a policy key and, with the prefix "x-", a queue argument.
type Control struct {
	Key     string
	Values  string // describes the valid values, for an error message
	Streams bool   // the control also applies to streams

	least, most float64
	integral    bool // the value must be a whole number
	limit       bool // the lowest value wins; otherwise, an operator policy overrides a policy, which overrides the argument
}

var (
	deliveryRate = Control{
		Key: "max-delivery-rate", Values: "a number of messages per second from 0.0001 to 1000000000", least: 0.0001, most: 1e9, limit: true,
	}
	retryMultiplier    = Control{Key: "delayed-retry-multiplier", Values: "a number from 1 to 1000", least: 1, most: 1000}
	retryJitter        = Control{Key: "delayed-retry-jitter", Values: "a number from 0 to 1", most: 1}
	consumerTimeoutMax = Control{
		Key: "consumer-timeout-max", Values: "a whole number of milliseconds from 1 to 315360000000 (10 years)", Streams: true,
		least: 1, most: 315_360_000_000, integral: true, limit: true,
	}
)

// defaultBackoffMax is the maximum retry delay in milliseconds if a multiplier is set and delayed-retry-max is not.
const defaultBackoffMax = 60 * 60 * 1000

// Controls lists all controls.
func Controls() []Control {
	return []Control{deliveryRate, retryMultiplier, retryJitter, consumerTimeoutMax}
}

// Argument returns the name of the control's queue argument.
func (c Control) Argument() string { return "x-" + c.Key }

// Valid reports whether v, a value in its stored form, is valid for the control.
func (c Control) Valid(v any) bool {
	n, ok := fractional(v)
	return ok && n >= c.least && n <= c.most && (!c.integral || n == math.Trunc(n))
}

func fractional(v any) (float64, bool) {
	if n, ok := Integer(v); ok {
		return float64(n), true
	}
	n, ok := v.(float64)
	return n, ok
}

// key describes the control's policy key. It is allowed for all queue types, because a queue ignores a whole policy that has a key for
// another type. Adding a control to a policy must not remove the retention of the streams that match it.
func (c Control) key() key {
	return key{operator: true, level: level.Fourth, check: func(v any) string {
		if c.Valid(v) {
			return ""
		}
		return notValid(v, c.Key+" value. Must be "+c.Values)
	}}
}

// control returns the effective value of c. An invalid argument is treated as unset.
func (o origin) control(c Control) sourced {
	if !c.Streams && KindOf(o.args) == Stream {
		return sourced{}
	}
	argument, of := sourced{o.args[c.Argument()], Argument}, o.policy(c.Key)
	switch {
	case !c.Valid(argument.value):
		return of
	case of.source == "":
		return argument
	case c.limit:
		return lowerFractional(argument, of)
	}
	return of
}

// lowerFractional is like lower, for valid numbers that may have a fraction.
func lowerFractional(a, b sourced) sourced {
	x, _ := fractional(a.value)
	y, _ := fractional(b.value)
	if y < x {
		return b
	}
	return a
}

func (o origin) controls() queue.Controls {
	value := func(c Control) float64 {
		n, _ := fractional(o.control(c).value)
		return n
	}
	return queue.Controls{
		DeliveryRate:       value(deliveryRate),
		RetryMultiplier:    value(retryMultiplier),
		RetryJitter:        value(retryJitter),
		ConsumerTimeoutMax: limit(o.control(consumerTimeoutMax)),
	}
}

func (o origin) explainControls() (effects []Effect) {
	for _, c := range Controls() {
		if v := o.control(c); v.source != "" {
			effects = append(effects, Effect{c.Key, v.value, v.source})
		}
	}
	return effects
}
