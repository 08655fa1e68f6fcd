package message

import (
	"bytes"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// DeliverAt is the header that holds a message's earliest delivery time, in Unix milliseconds.
const DeliverAt = "x-deliver-at"

// MessageID returns the message-id property, or "" if there is none.
func (v *View) MessageID() string {
	id, _ := v.Property("message_id")
	return id
}

// deliveryTime is the AMQP 1.0 annotation that JMS clients use instead of DeliverAt.
const deliveryTime = "x-opt-delivery-time"

// RequestedDueTime returns the name and value of the DeliverAt header. For an AMQP 1.0 message, it also accepts the x-opt-delivery-time
// annotation. The call is cheap if the message has neither.
func (v *View) RequestedDueTime() (name string, value any, ok bool) {
	if !v.amqp10 {
		value, ok = v.DeliverAtHeader()
		return DeliverAt, value, ok
	}
	for _, name := range [...]string{DeliverAt, deliveryTime} {
		if value, ok := format10.LookupTime(v.extensions, name); ok {
			return name, value, true
		}
	}
	return "", nil, false
}

// DeliverAtHeader returns the value of the DeliverAt header. The call is cheap if the header is absent.
func (v *View) DeliverAtHeader() (value any, ok bool) {
	if !bytes.Contains(v.PropertyView.Headers, []byte(DeliverAt)) {
		return nil, false
	}
	return v.Header(DeliverAt)
}

// DueTime converts a time in any form that typed.Time reads to Unix milliseconds. It rejects a time more than ten years in the future,
// which probably uses the wrong unit. The name argument identifies the header or field in error messages.
func DueTime(name string, value any, now time.Time) (int64, error) {
	if n, err := typed.Integer(value); err == nil && n == 1 { // like 0, a common way to say "now"
		return n, nil
	}
	due, err := typed.Time(value)
	switch {
	case err != nil:
		return 0, invalid("invalid %s: %s %v", name, typed.Quote(value), err)
	case due > now.UnixMilli()+maxExpiration:
		return 0, invalid("invalid %s %d: the time is more than 10 years ahead; the unit is milliseconds since 1970", name, due)
	}
	return due, nil
}

// HasInvalidDuration reports whether the named header is present and is not a number of milliseconds up to most. The call is cheap if the
// header is absent, and does not allocate for an AMQP 0-9-1 message.
func (v *View) HasInvalidDuration(name string, most int64) bool {
	if !bytes.Contains(v.PropertyView.Headers, []byte(name)) && !bytes.Contains(v.extensions, []byte(name)) {
		return false
	}
	if v.amqp10 {
		value, ok := format10.Lookup(v.extensions, name)
		ms, err := typed.Milliseconds(value)
		return ok && (err != nil || ms > most)
	}
	for key, value := range wire.Entries(v.PropertyView.Headers) {
		if string(key) == name {
			ms, err := fieldOf(value).Milliseconds()
			return err != nil || ms > most
		}
	}
	return false
}
