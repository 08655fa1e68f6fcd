package ctl

import (
	"cmp"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/ctl/internal/jsonl"
	"github.com/warrenmq/warren/cmd/ctl/internal/relay"
)

// streamingCommands returns the commands that write messages to standard output as they arrive.
func streamingCommands() []*command { return []*command{consumeCommand(), tailCommand()} }

// readingFlags holds the flags common to consume and tail.
type readingFlags struct {
	count            int
	idle, arguments  string
	jsonl, noNewline bool

	fromStream bool
}

func (r *readingFlags) flags(f *pflag.FlagSet) {
	f.IntVar(&r.count, "count", 0, "stop after this many messages (default: no limit)")
	f.StringVar(&r.idle, "idle-timeout", "", "stop after this long without a message, in seconds or with a unit, as in 500ms")
	f.BoolVar(&r.jsonl, "jsonl", false, "print each message with its properties as one line of JSON, which publish --jsonl reads")
	f.BoolVar(&r.noNewline, "no-newline", false, "do not add a line feed after each raw body")
}

// resolve checks the flags, and returns their values and the table from --arguments.
func (r *readingFlags) resolve(c *call) (reading relay.Reading, arguments wire.Table, err error) {
	r.jsonl = r.jsonl || c.formatter == "json"
	switch {
	case c.changed("count") && r.count < 1:
		return reading, nil, misuse("--count must be at least 1; omit it for no limit")
	case c.formatter != "" && c.formatter != "json":
		return reading, nil, misuse("this command supports only --formatter json, which is the same as --jsonl")
	case r.jsonl && r.noNewline:
		return reading, nil, misuse("--no-newline cannot be combined with --jsonl")
	}
	terminal := isTerminal(c.out.stdout)
	reading = relay.Reading{Count: r.count, Out: c.out.stdout}
	reading.Format = func(d amqpclient.Delivery) ([]byte, error) { return r.format(d, terminal) }
	if r.idle != "" {
		var idle secondsOrDuration
		if err := idle.Set(r.idle); err != nil || idle <= 0 {
			return reading, nil, misuse("--idle-timeout must be a positive number of seconds, or a duration such as 500ms or 2m")
		}
		reading.Idle = time.Duration(idle)
	}
	arguments, err = jsonl.DecodeTable([]byte(r.arguments))
	if err != nil {
		return reading, nil, misuse("--arguments: " + err.Error())
	}
	return reading, arguments, nil
}

func (r *readingFlags) format(d amqpclient.Delivery, terminal bool) ([]byte, error) {
	b := d.Body
	switch {
	case r.jsonl:
		line, err := relay.Line(d, r.fromStream)
		if err != nil {
			return nil, err
		}
		b = line
		if terminal {
			b = []byte(printableJSON(string(line)))
		}
	case terminal:
		b = []byte(printable(string(b)))
	}
	if r.noNewline {
		return b, nil
	}
	return append(b, '\n'), nil
}

// surviveClosedPipe makes a write to a closed pipe fail, instead of killing the process before it has acknowledged the earlier messages.
func surviveClosedPipe() (restore func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGPIPE)
	return func() { signal.Stop(signals) }
}

func consumeCommand() *command {
	var r readingFlags
	var allowAutoDelete bool
	return &command{
		use:     "consume [--vhost <vhost>] [--count <count>] [--idle-timeout <seconds>] [--jsonl] <queue>",
		minArgs: 1, maxArgs: 1, section: messages, tools: 0, defaultTimeout: year,
		short: "Removes messages from a queue and prints them",
		long: "A message is acknowledged only after it has been written to standard output. All other messages stay in the queue, and " +
			"do not count toward its delivery limit. To look at messages without removing them, use list_messages.",
		flags: func(f *pflag.FlagSet) {
			r.flags(f)
			f.StringVar(&r.arguments, "arguments", "{}", "consumer arguments, such as x-stream-offset, as a JSON object")
			f.BoolVar(&allowAutoDelete, "allow-auto-delete", false, "consume from an auto-delete queue, although exiting may delete the queue")
		},
		run: func(c *call, args []string) error { return consumeQueue(c, args[0], &r, allowAutoDelete) },
	}
}

func consumeQueue(c *call, queue string, r *readingFlags, allowAutoDelete bool) error {
	reading, arguments, err := r.resolve(c)
	if err != nil {
		return err
	}
	var q struct {
		Type       string
		AutoDelete bool `json:"auto_delete"`
	}
	if err := c.node.Get(c.ctx, control.Path("queues", c.vhost, queue)+"?columns=type,auto_delete", &q); err != nil {
		return orMissing(err, &failure{code: exitData, text: "Queue '" + queue + "' does not exist in vhost '" + c.vhost + "'. list_queues shows the queues."})
	}
	if q.AutoDelete && !allowAutoDelete {
		return &failure{code: exitUsage, text: "Queue '" + queue + "' is auto-delete: when its last consumer exits, " +
			"it is deleted with its remaining messages. Use list_messages, or pass --allow-auto-delete."}
	}
	if c.dryRun {
		c.node.Dry("basic.consume", "for queue '"+printable(queue)+"'")
		return checkConnection(c, "whether the user may read the queue, and the queue accepts this consumer")
	}
	r.fromStream = q.Type == "stream"
	ch, err := openChannel(c)
	if err != nil {
		return err
	}
	defer ch.Conn().Close()
	defer surviveClosedPipe()()
	c.out.note("Consuming from queue '%s' in vhost '%s' ...", queue, c.vhost)
	consumed, err := relay.Consume(c.ctx, ch, queue, arguments, reading)
	if err != nil {
		f := relayFailure(c, err)
		f.text += "\nConsumed " + messageCount(uint64(consumed)) + ". No other message was acknowledged."
		return f
	}
	c.out.note("Consumed %s", messageCount(uint64(consumed)))
	return nil
}

func tailCommand() *command {
	var r readingFlags
	var key string
	return &command{
		use:     "tail [--vhost <vhost>] [--routing-key <pattern>] [--arguments <json>] [--count <count>] [--jsonl] <exchange>",
		minArgs: 1, maxArgs: 1, section: messages, tools: 0, defaultTimeout: year,
		short: "Prints the messages that clients publish to an exchange, without affecting its queues",
		long: "The command adds no binding, so it is safe for every exchange type. Use amq.default for the default exchange. " +
			"It does not show messages that reach the exchange by dead-lettering or from another exchange.\n\n" +
			"If the output is too slow, the command drops messages and prints a warning. Publishers do not wait for the output.",
		flags: func(f *pflag.FlagSet) {
			r.flags(f)
			f.StringVar(&key, "routing-key", "#", "show messages that match this binding key; * matches one word, and # any number of words")
			f.StringVar(&r.arguments, "arguments", "{}", "show messages that match these arguments of a headers binding, as a JSON object")
		},
		run: func(c *call, args []string) error { return tailExchange(c, args[0], key, &r) },
	}
}

func tailExchange(c *call, exchange, key string, r *readingFlags) error {
	reading, arguments, err := r.resolve(c)
	if err != nil {
		return err
	}
	filter, err := relay.NewFilter(key, arguments)
	if err != nil {
		return misuse(err.Error())
	}
	if c.dryRun {
		c.node.Dry("queue.declare", "for a tail of exchange '"+printable(exchange)+"'")
		if err := c.node.Get(c.ctx, control.Path("exchanges", c.vhost, cmp.Or(exchange, "amq.default")), new(any)); err != nil {
			return declareError(c, err)
		}
		return checkConnection(c, "whether the user may tail the exchange, and the exchange allows it")
	}
	ch, err := openChannel(c)
	if err != nil {
		return err
	}
	defer ch.Conn().Close()
	defer surviveClosedPipe()()
	tail := relay.Tail{
		Reading: reading, Exchange: spec.ExchangeName(exchange), Filter: filter,
		Started: func() {
			c.out.note("Showing messages that clients publish to exchange '%s' in vhost '%s', but not dead-lettered or forwarded messages ...", exchange, c.vhost)
		},
		Dropped: func(count uint64) {
			c.out.warn("the tail dropped " + messageCount(count) + " because the output is too slow or a node is overloaded; queues are not affected")
		},
	}
	err = tail.Run(c.ctx, ch)
	if _, badOutput := errors.AsType[relay.OutputError](err); err == nil || (badOutput && errors.Is(err, syscall.EPIPE)) {
		return nil
	}
	return relayFailure(c, err)
}
