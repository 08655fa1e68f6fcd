package amqp091_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

func TestInvalidFilterArgumentsAreRefused(t *testing.T) {
	_, address := start(t)
	const onQueue, onStream = "' for queue 'q' in vhost '/': ", "' for queue 's' in vhost '/': "
	for _, test := range []struct {
		consume wire.BasicConsume
		text    string
	}{
		{wire.BasicConsume{Queue: "s", Arguments: wire.Table{"x-filter": "a = = 1"}},
			"x-filter' at position 5: expected a name or a value, found = (queue 's' in vhost '/')"},
		{wire.BasicConsume{Queue: "q", Arguments: wire.Table{"x-filter": true}}, "x-filter" + onQueue + `"expected string, got bool"`},
		{wire.BasicConsume{Queue: "q", Arguments: wire.Table{"x-browse": "yes"}}, "x-browse" + onQueue + `"expected true or false, got longstr"`},
		{wire.BasicConsume{Queue: "q", Exclusive: true, Arguments: wire.Table{"x-browse": true}}, "x-browse" + onQueue + "a browser cannot be exclusive"},
		{wire.BasicConsume{Queue: "q", Arguments: wire.Table{"x-browse": "true", "x-priority": int32(1)}}, "x-priority" + onQueue + "it does not apply to a browser"},
		{wire.BasicConsume{Queue: "s", Arguments: wire.Table{"x-stream-filter": slices.Repeat([]any{""}, 1025)}},
			"x-stream-filter" + onStream + "it has 1025 values, but the limit is 1024"},
		{wire.BasicConsume{Queue: "s", Arguments: wire.Table{"x-stream-filter": strings.Repeat("a", 65537)}},
			"x-stream-filter" + onStream + "its values have 65537 bytes, but the limit is 65536"},
		{wire.BasicConsume{Queue: "amq.rabbitmq.reply-to", NoAck: true, Arguments: wire.Table{"x-filter": "a"}}, "x-filter': direct reply-to does not support it"},
	} {
		c := amqptest.Open(t, address)
		c.Channel(1)
		declareStream(c)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		prefetch(c, 1, false)
		c.Send(1, &test.consume)
		c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - invalid arg '"+test.text)
	}
}

func TestLongQueueNameDoesNotTruncateTheSelectorError(t *testing.T) {
	_, c := open(t)
	name := strings.Repeat("q", 255)
	c.Declare(1, &wire.QueueDeclare{Queue: name})
	c.Send(1, &wire.BasicConsume{Queue: name, Arguments: wire.Table{"x-filter": "x-tenant = 'a'"}})
	const want = "at position 1: expected a string, found a number; put a name that contains a hyphen in double quotes"
	if m := amqptest.Expect[*wire.ChannelClose](c, 1); m.ReplyCode != 406 || !strings.Contains(m.ReplyText, want) {
		t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
	}
}

func TestFiltersAndBrowsersNeedLevel3(t *testing.T) {
	b, address := start(t)
	b.SetLevel(level.Second)
	for argument, queue := range map[string]string{"x-filter": "s", "x-stream-filter": "s", "x-browse": "q"} {
		c := amqptest.Open(t, address)
		c.Channel(1)
		declareStream(c)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		prefetch(c, 1, false)
		c.Consume(1, &wire.BasicConsume{Queue: queue, Arguments: wire.Table{"x-filter": "", "x-browse": false}})
		c.Send(1, &wire.BasicConsume{Queue: queue, Arguments: wire.Table{argument: "true"}})
		c.ExpectChannelClose(1, 406, fmt.Sprintf("PRECONDITION_FAILED - %v", level.Require("consumer argument '"+argument+"'", level.Third, level.Second)))
	}
}

// Under a global prefetch limit, the channel requeues deliveries that exceed the limit. An x-browse consumer is offered each message only
// once, so it would miss those messages. The combination is therefore refused.
func TestManualAckBrowserCannotUseGlobalPrefetch(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	prefetch(c, 1, true)
	c.Send(1, &wire.BasicConsume{Queue: "q", Arguments: wire.Table{"x-browse": true}})
	c.ExpectClose(540, "NOT_IMPLEMENTED - a browser of queue 'q' in vhost '/' does not support global qos; set a prefetch per consumer")
}
