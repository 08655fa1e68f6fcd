package ctl

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/ctl/internal/jsonl"
	"github.com/warrenmq/warren/cmd/ctl/internal/lines"
	"github.com/warrenmq/warren/cmd/ctl/internal/relay"
	"github.com/warrenmq/warren/internal/errcode"
)

// publishFlags holds the flags of the publish command.
type publishFlags struct {
	exchange, properties, file string
	count                      int
	lines, jsonl               bool
	literal, dropUserID        bool
}

func publishCommand() *command {
	var p publishFlags
	return &command{
		use: "publish [--vhost <vhost>] [--exchange <exchange>] [--properties <json>] [--count <count>] " +
			"[--file <path>] [--lines | --jsonl] [<routing key>] [<payload>]",
		maxArgs: 2, section: messages, tools: 0, defaultTimeout: year,
		short: "Publishes messages and reports whether they were routed to a queue",
		long: "The payload is the last argument, the content of --file, or standard input if the argument is -. " +
			"The command succeeds only if every message is confirmed and routed.\n\n" +
			"With --lines, each line of --file or standard input is the payload of one message. Blank lines are skipped.\n\n" +
			"With --jsonl, each input line is a message in the format of consume --jsonl, and goes to its own exchange and routing key. " +
			"--exchange replaces the exchange. A <routing key> replaces both, so that it names a queue unless you pass --exchange.\n\n" +
			"For a single message whose payload is an argument, the default timeout is 60 seconds.",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&p.exchange, "exchange", "amq.default", "exchange to publish to; the default exchange routes to the queue named by the routing key")
			f.StringVar(&p.properties, "properties", `{"delivery_mode":2}`, "message properties, as a JSON object; with --jsonl, for lines that have none")
			f.StringVar(&p.file, "file", "", "read the payload or the lines from this file; - means standard input")
			f.IntVar(&p.count, "count", 1, "publish each message this many times")
			f.BoolVar(&p.lines, "lines", false, "publish each line of --file or standard input as the payload of one message")
			f.BoolVar(&p.jsonl, "jsonl", false, "read messages in the format of consume --jsonl from --file or standard input")
			f.BoolVar(&p.literal, "literal", false, "publish the payload - as a dash instead of reading standard input")
			f.BoolVar(&p.dropUserID, "drop-user-id", false, "remove the user_id property, which the broker accepts only from that user or an impersonator")
		},
		run: p.run,
	}
}

func (p *publishFlags) run(c *call, args []string) error {
	args, err := p.resolve(c, args)
	if err != nil {
		return err
	}
	if p.file == "" && p.count == 1 && !p.dropUserID {
		return p.publishOverHTTP(c, args[0], args[1])
	}
	properties, err := jsonl.DecodeProperties([]byte(p.properties))
	if err != nil {
		return misuse("--properties: " + err.Error())
	}
	in := c.tool.In
	switch p.file {
	case "-":
	case "":
		in = strings.NewReader(args[1])
	default:
		f, err := os.Open(p.file)
		if err != nil {
			return &failure{code: exitData, text: "Cannot read --file: " + err.Error()}
		}
		defer f.Close()
		in = f
	}
	source := publishSource{publishFlags: p, properties: properties, exchangeGiven: c.changed("exchange") || len(args) > 0}
	if len(args) > 0 {
		source.key = &args[0]
	}
	if p.jsonl {
		c.out.banner("Publishing JSON Lines in vhost '%s' ...", c.vhost)
		return p.publishAll(c, source.jsonLines(in))
	}
	c.out.banner("Publishing to exchange '%s' in vhost '%s' ...", p.exchange, c.vhost)
	if p.lines {
		return p.publishAll(c, source.textLines(in))
	}
	return p.publishAll(c, source.whole(in))
}

// resolve checks the command line. It sets p.file if the input is standard input, and removes the argument that says so.
func (p *publishFlags) resolve(c *call, args []string) ([]string, error) {
	readsInput := c.changed("file") || p.jsonl || p.lines
	dash := len(args) > 0 && args[len(args)-1] == "-" && !p.literal && !c.changed("file")
	switch {
	case p.count < 1:
		return nil, misuse("--count must be at least 1")
	case c.changed("file") && p.file == "":
		return nil, misuse("--file must not be empty")
	case p.lines && p.jsonl:
		return nil, misuse("--lines cannot be combined with --jsonl")
	case p.literal && readsInput:
		return nil, misuse("--literal cannot be combined with --file, --lines or --jsonl")
	case p.lines && (len(args) == 0 || (dash && len(args) == 1)):
		return nil, misuse("--lines needs a routing key; for an exchange that ignores it, pass ''")
	case dash && (p.jsonl || len(args) == 2):
		p.file = "-"
		return args[:len(args)-1], nil
	case readsInput && len(args) == 2:
		return nil, misuse("a payload argument cannot be combined with --file, --lines or --jsonl; to read lines from a file, use --file <path>")
	case p.jsonl, p.lines:
		p.file = cmp.Or(p.file, "-")
	case len(args) == 0, len(args) == 1 && !readsInput:
		return nil, misuse("not enough arguments.")
	}
	return args, nil
}

// publishOverHTTP publishes one message through the route that nodes of every release have.
func (p *publishFlags) publishOverHTTP(c *call, key, payload string) error {
	ctx := c.ctx
	if !c.changed("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Minute)
		defer cancel()
		c.timeout = time.Minute.Seconds()
	}
	c.out.banner("Publishing to exchange '%s' in vhost '%s' ...", p.exchange, c.vhost)
	given, err := parseObject(p.properties)
	if err != nil {
		return err
	}
	encoding := "string"
	if !utf8.ValidString(payload) { // a JSON string cannot carry invalid UTF-8
		payload, encoding = base64.StdEncoding.EncodeToString([]byte(payload)), "base64"
	}
	var response struct{ Routed *bool } // nil after a dry run on a node that has none
	err = c.node.Post(ctx, control.Path("exchanges", c.vhost, p.exchange, "publish"),
		map[string]any{"routing_key": key, "payload": payload, "payload_encoding": encoding, "properties": given}, &response)
	switch routed := response.Routed; {
	case err != nil:
		return declareError(c, err)
	case c.dryRun && routed != nil && !*routed:
		return &failure{code: exitUnavailable, text: wouldNotBeRouted}
	case c.dryRun:
		return nil
	case routed == nil || !*routed:
		return &failure{code: exitUnavailable, text: notRouted}
	}
	return c.out.message("Message published")
}

const notRouted = "Message published but NOT routed"

// publishAll publishes the messages from next over AMQP.
func (p *publishFlags) publishAll(c *call, next func() (relay.Input, error)) error {
	if c.dryRun {
		return previewPublish(c, next, p.count)
	}
	ch, err := openChannel(c)
	if err != nil {
		return err
	}
	var watching sync.WaitGroup
	watching.Go(func() { warnWhileBlocked(c, ch.Conn()) })
	tally, err := relay.Publish(c.ctx, ch, next, p.count)
	_ = ch.Conn().Close() // the confirms have already decided the result
	watching.Wait()
	single := !p.jsonl && !p.lines && p.count == 1
	switch {
	case err == nil && single:
		return c.out.message("Message published")
	case err == nil:
		text := "Published " + messageCount(uint64(tally.Published))
		return c.out.print(text, publishResult{"ok", text, tally})
	}
	f := relayFailure(c, err)
	if errors.Is(err, relay.ErrNotStored) {
		f.text = notRouted
		if tally.Rejected > 0 {
			f.text = "A queue rejected a message. Check the queue's length limit and whether it has a leader."
		}
	}
	if f.reason == errcode.WrongUserID {
		f.text += "\nTo publish without that property, pass --drop-user-id."
	}
	f.text += "\n" + describeTally(tally)
	f.json = publishResult{"error", f.text, tally}
	return f
}

// publishResult is the JSON output of publish for several messages.
type publishResult struct {
	Result  string `json:"result"`
	Message string `json:"message"`
	relay.Tally
}

func describeTally(t relay.Tally) string {
	text := "Published " + messageCount(uint64(t.Published))
	for _, part := range []struct {
		count int
		what  string
	}{{t.Unroutable, "not routed"}, {t.Rejected, "rejected"}, {t.Unconfirmed, "unconfirmed, which may be in a queue"}} {
		if part.count > 0 {
			text += fmt.Sprintf("; %d %s", part.count, part.what)
		}
	}
	if t.FirstFailedLine > 0 {
		text += fmt.Sprintf(". The first failure is on line %d", t.FirstFailedLine)
	}
	if t.LastSentLine > 0 {
		text += fmt.Sprintf(". Nothing after line %d was sent", t.LastSentLine)
	}
	if len(t.PublishedLines) > 0 {
		text += ".\nPublished lines: " + t.PublishedLines.String()
	}
	if len(t.UnconfirmedLines) > 0 {
		text += ".\nLines that may have been published: " + t.UnconfirmedLines.String()
	}
	return text + "."
}

// warnWhileBlocked prints a warning whenever the broker blocks the connection. It returns when the connection ends.
func warnWhileBlocked(c *call, conn *amqpclient.Conn) {
	for {
		blocked, changed := conn.Blocked()
		if blocked {
			c.out.warn("waiting because the broker has blocked publishing: " + conn.BlockedReason())
		}
		select {
		case <-changed:
		case <-conn.Done():
			return
		}
	}
}

// publishSource completes the messages of the input with the values from the command line.
type publishSource struct {
	*publishFlags
	key           *string // nil if each line has its own
	exchangeGiven bool
	properties    []byte
}

// whole returns a source of one message, whose payload is all of r.
func (s publishSource) whole(r io.Reader) func() (relay.Input, error) {
	done := false
	return func() (relay.Input, error) {
		if done {
			return relay.Input{}, io.EOF
		}
		done = true
		body, err := io.ReadAll(io.LimitReader(r, wire.BodySizeMax+1))
		if err != nil {
			return relay.Input{}, err
		}
		if len(body) > wire.BodySizeMax {
			return relay.Input{}, fmt.Errorf("the payload exceeds the limit of %d MiB", wire.BodySizeMax>>20)
		}
		return s.complete(jsonl.Message{Body: body}, 0)
	}
}

// textLines returns a source of messages whose payloads are the lines of r.
func (s publishSource) textLines(r io.Reader) func() (relay.Input, error) {
	reader := lines.NewReader(r, jsonl.MaxLineBytes)
	return func() (relay.Input, error) {
		body, err := reader.Next()
		if err != nil {
			return relay.Input{}, err
		}
		return s.complete(jsonl.Message{Body: body}, reader.Line())
	}
}

// jsonLines returns a source of the messages in JSON Lines.
func (s publishSource) jsonLines(r io.Reader) func() (relay.Input, error) {
	reader := jsonl.NewReader(r)
	return func() (relay.Input, error) {
		m, err := reader.Next()
		if err != nil {
			return relay.Input{}, err
		}
		in, err := s.complete(m, reader.Line())
		if err != nil {
			return in, fmt.Errorf("line %d: %w", reader.Line(), err)
		}
		return in, nil
	}
}

// maxNameBytes is AMQP's limit for an exchange name or a routing key.
const maxNameBytes = 255

func (s publishSource) complete(m jsonl.Message, line int) (in relay.Input, err error) {
	if s.exchangeGiven || m.Exchange == nil {
		m.Exchange = &s.exchange
	}
	key := cmp.Or(s.key, m.RoutingKey)
	switch {
	case key == nil:
		return in, errors.New(`the field "routing_key" is missing; add it, or pass a routing key as an argument`)
	case len(*key) > maxNameBytes || len(*m.Exchange) > maxNameBytes:
		return in, fmt.Errorf("the exchange name or routing key is longer than %d bytes", maxNameBytes)
	}
	if m.Properties == nil {
		m.Properties = s.properties
	}
	if s.dropUserID {
		m.Properties, err = relay.WithoutUserID(m.Properties)
	}
	message := amqpclient.Message{Exchange: spec.ExchangeName(*m.Exchange), RoutingKey: *key, Properties: m.Properties, Body: m.Body}
	return relay.Input{Message: message, Line: line}, err
}
