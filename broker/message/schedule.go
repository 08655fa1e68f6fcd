package message

import (
	"bytes"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/topology"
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

// DueTime converts an integer, a timestamp or a decimal string to Unix milliseconds. A time before 1970 becomes 0. A time more than ten
// years in the future is rejected, because it probably uses the wrong unit. The name argument identifies the header or field in error
// messages.
func DueTime(name string, value any, now time.Time) (int64, error) {
	due, ok := topology.Integer(value)
	switch v := value.(type) {
	case time.Time:
		due, ok = min(max(v.Unix(), 0), 1<<50)*1000, true
	case string:
		var err error
		if due, err = strconv.ParseInt(v, 10, 64); err != nil {
			return 0, invalid("invalid %s %.40q: expected a whole number of milliseconds since 1970", name, v)
		}
		ok = true
	}
	switch {
	case !ok:
		return 0, invalid("invalid %s of type %s: expected an integer with milliseconds since 1970, or a timestamp", name, topology.FieldType(value))
	case due > now.UnixMilli()+maxExpiration:
		return 0, invalid("invalid %s %d: the time is more than 10 years ahead; the unit is milliseconds since 1970", name, due)
	}
	return max(due, 0), nil
}
