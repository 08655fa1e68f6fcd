package stomp

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// parseBool parses a boolean header value.
func parseBool(value []byte) (b, ok bool) {
	b, err := typed.Bool(value)
	return b, err == nil
}

func isTrue(f *frame.Frame, name string) bool {
	value, _ := f.Header(name)
	b, _ := parseBool(value)
	return b
}

// boolHeader returns the value of a header, or fallback if it is absent.
func boolHeader(f *frame.Frame, name string, fallback bool) (bool, error) {
	value, ok := f.Header(name)
	if !ok {
		return fallback, nil
	}
	b, ok := parseBool(value)
	if !ok {
		return false, errorf("Invalid header", "'%s' must be true or false, not '%.64s'.\n", name, value)
	}
	return b, nil
}

func parseUint(name string, value []byte, bits int) (uint64, error) {
	most := int64(min(uint64(math.MaxUint64)>>(64-bits), math.MaxInt64))
	n, err := typed.IntegerIn(value, 0, most)
	if err != nil {
		return 0, rejectf("Invalid header", "'%s' must be an integer from 0 to %d, not '%.64s'.\n", name, most, value)
	}
	return uint64(n), nil
}

// isDurable reports whether a SUBSCRIBE or UNSUBSCRIBE is about a durable subscription.
func isDurable(f *frame.Frame) bool { return isTrue(f, "durable") || isTrue(f, "persistent") }

// parseQueueSpec builds a queue declaration from the headers of f. For absent headers, it uses RabbitMQ's defaults for the given kind of
// destination.
func parseQueueSpec(f *frame.Frame, kind destinationKind) (o core.QueueSpec, err error) {
	o.Durable = kind == kindQueue
	// Ignore a non-boolean "persistent" header instead of rejecting the frame. On a SEND, this header also sets the message's delivery
	// mode, and there any value is allowed (a non-boolean value means transient).
	persistent, _ := f.Header("persistent")
	if b, ok := parseBool(persistent); ok {
		o.Durable = b
	}
	if o.Durable, err = boolHeader(f, "durable", o.Durable); err != nil {
		return o, err
	}
	if o.Exclusive, err = boolHeader(f, "exclusive", kind == kindExchange || (kind == kindQueue && !o.Durable)); err != nil {
		return o, err
	}
	if o.AutoDelete, err = boolHeader(f, "auto-delete", kind != kindQueue || !o.Durable); err != nil {
		return o, err
	}
	if err := checkForeignDurability(f, kind, o); err != nil {
		return o, err
	}
	o.Arguments = topology.Arguments{}
	for _, h := range f.Headers {
		name := string(h.Name)
		if topology.IsQueueArgument(name) || isGroupKeyArgument(f, h.Name, h.Value) || isWindowArgument(f, name) || isMistyped(f, arguments.Queue, name) {
			o.Arguments[name] = argumentValue(name, h.Value)
		}
	}
	return o, nil
}

// checkForeignDurability refuses a subscription that asks to be durable with a header of ActiveMQ or Artemis, unless it is durable by
// Warren's headers too. Its queue would be deleted when the client disconnects, and the client would miss messages without noticing.
func checkForeignDurability(f *frame.Frame, kind destinationKind, o core.QueueSpec) error {
	if string(f.Command) != "SUBSCRIBE" || kind == kindQueue || (o.Durable && !o.AutoDelete && !o.Exclusive) {
		return nil
	}
	for _, name := range [...]string{"activemq.subscriptionName", "activemq.subcriptionName", "durable-subscription-name", "durable-subscriber-name"} {
		if _, ok := f.Header(name); ok {
			return errorf("Invalid header", "'%s' does not make a subscription durable; add durable:true, auto-delete:false and exclusive:false.\n", name)
		}
	}
	return nil
}

// isMistyped reports whether a SUBSCRIBE header resembles an argument. Such a header is passed on, so that package core warns of it.
func isMistyped(f *frame.Frame, kind arguments.Kind, name string) bool {
	return string(f.Command) == "SUBSCRIBE" && strings.HasPrefix(strings.ToLower(name), "x") && kind.Suggest(name) != ""
}

// isGroupKeyArgument reports whether a header is the queue argument x-group-key or x-fair-key. A SEND may also use such a header
// for the message's own key. On a SEND, it is therefore an argument only if its value is a valid queue.GroupKey.
func isGroupKeyArgument(f *frame.Frame, name, value []byte) bool {
	return (string(name) == "x-group-key" || string(name) == "x-fair-key") && (string(f.Command) == "SUBSCRIBE" || arguments.IsGroupKey(value))
}

// isWindowArgument reports whether a header is a queue argument that configures deduplication. That is possible only on a SUBSCRIBE. On a
// SEND, the same headers apply to the message.
func isWindowArgument(f *frame.Frame, name string) bool {
	return string(f.Command) == "SUBSCRIBE" && (name == "x-cache-ttl" || name == queue.DeduplicationHeader)
}

// argumentValue infers an argument's type from the header text. Package core rejects the argument if the type is wrong.
func argumentValue(name string, value []byte) any {
	value = bytes.Trim(value, " ")
	switch s := setting.OfArgument(name); {
	case s == nil:
	case s.Values.Type == setting.Target, s.Values.Type == setting.Label:
		return string(value) // keep a name as a string even if it looks like a number
	case s == setting.DeliveryLimit, s == setting.RetryMin, s == setting.RetryMax:
		// Earlier releases stored any other form, such as "5.0", as text. Package core converts the text unless the queue has it already.
		if _, err := strconv.ParseInt(string(value), 10, 64); err != nil {
			return string(value)
		}
	}
	if n, err := typed.Integer(value); err == nil {
		return n
	}
	if b, ok := parseBool(value); ok {
		return b
	}
	return string(value)
}

// consumerArguments returns the consumer arguments in a SUBSCRIBE.
func consumerArguments(f *frame.Frame) topology.Arguments {
	args := topology.Arguments{}
	for _, h := range f.Headers {
		switch name := string(h.Name); name {
		case "x-priority", "x-stream-match-unfiltered", core.BrowseArgument:
			args[name] = argumentValue(name, h.Value)
		case core.FilterArgument, core.StreamConsumerName:
			args[name] = string(h.Value)
		case "selector": // the name that ActiveMQ uses
			if _, ok := f.Header(core.FilterArgument); !ok {
				args[core.FilterArgument] = string(h.Value)
			}
		case "x-stream-offset":
			args[name] = streamOffset(string(h.Value))
		case "x-stream-filter":
			var filters []any
			for filter := range strings.SplitSeq(string(h.Value), ",") {
				filters = append(filters, filter)
			}
			args[name] = filters
		default:
			if isMistyped(f, arguments.Consumer, name) {
				args[name] = string(h.Value)
			}
		}
	}
	if value, ok := f.Header("browser"); ok && args[core.BrowseArgument] != true { // the name that ActiveMQ uses; if in doubt, do not consume
		if browse, valid := parseBool(value); browse || !valid {
			args[core.BrowseArgument] = argumentValue(core.BrowseArgument, value)
		}
	}
	return args
}

// streamOffset parses the forms offset=N and timestamp=N. Other values are passed to package core for validation.
func streamOffset(text string) any {
	kind, number, _ := strings.Cut(text, "=")
	kind = strings.TrimSpace(kind)
	switch n, err := typed.Integer(number); {
	case err == nil && kind == "offset":
		return n
	case err == nil && kind == "timestamp":
		return time.Unix(n, 0).UTC()
	}
	return text
}
