package ctl

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/plural"
	"github.com/warrenmq/warren/internal/xslices"
)

// selection holds the criteria for selecting messages in a queue or a delayed-message exchange.
type selection struct {
	key, header, text             string
	dead, unacknowledged, delayed bool
	numbers                       []uint
	reason, source                string // of the latest dead-lettering
	through                       uint64
	group                         string // see the flag header-group
	originalAddress               bool   // only for a requeue

	// emptyKey selects messages with an empty routing key. The tool filters them on the client side,
	// because nodes of earlier releases treat an empty key as "any key".
	emptyKey        bool
	withoutPayloads bool
}

// pageMessages is the maximum number of messages that a node lists in one response.
const pageMessages = 500

// selectionHelp is the help text shared by all commands that change selected messages.
const selectionHelp = "Use the options to select messages; a message must match all of them. --dry-run makes the checks and counts the messages. " +
	"Without a selection, the command applies to all ready messages. It always skips unacknowledged messages."

func (s *selection) flags(f *pflag.FlagSet) {
	f.UintSliceVar(&s.numbers, "numbers", nil, "select messages by the numbers that list_messages shows, such as 7,9")
	f.StringVar(&s.key, "routing-key", "", "select messages with this routing key, which may be empty; a dead letter has the key with which it was dead-lettered")
	f.StringVar(&s.header, "header", "", "select messages with this header, given as name or name=value")
	f.StringVar(&s.text, "text", "", "select messages whose payload contains this text")
	f.StringVar(&s.reason, "death-reason", "", "select messages that were last dead-lettered for this reason: rejected, expired, maxlen or delivery_limit")
	f.StringVar(&s.source, "death-queue", "", "select messages that were last dead-lettered by this queue")
	f.StringVar(&s.group, "header-group", "", "select a group of dead letters that was split by a header; the management UI shows the value")
	f.Uint64Var(&s.through, "through", 0, "select only messages up to this number, to leave out later arrivals")
	f.BoolVar(&s.dead, "dead-lettered", false, "select dead-lettered messages that have not yet reached their target queues")
	f.BoolVar(&s.delayed, "delayed", false, "select the messages waiting in a delayed-message exchange; pass the exchange name as <queue>")
}

func (s *selection) words() map[string]string {
	words := map[string]string{
		"routing_key": s.key, "header": s.header, "text": s.text, "death_reason": s.reason, "death_queue": s.source, "header_group": s.group,
	}
	maps.DeleteFunc(words, func(_, value string) bool { return value == "" })
	return words
}

func (s *selection) state() string {
	switch {
	case s.dead:
		return "dead_lettered"
	case s.unacknowledged:
		return "unacknowledged"
	}
	return ""
}

// resolve completes the selection from the command line, and rejects conflicting options.
func (s *selection) resolve(c *call) error {
	s.emptyKey = c.changed("routing-key") && s.key == ""
	switch {
	case len(s.numbers) > 0 && (s.through > 0 || s.reason != "" || s.source != ""):
		return misuse("--numbers cannot be combined with --through, --death-reason or --death-queue")
	case (c.changed("through") && s.through == 0) || (c.changed("death-reason") && s.reason == "") || (c.changed("death-queue") && s.source == ""):
		return misuse("--through must be at least 1, and --death-reason and --death-queue must not be empty")
	case !slices.Contains([]string{"", "rejected", "expired", "maxlen", "delivery_limit"}, s.reason):
		return misuse(fmt.Sprintf("unknown --death-reason %q; use rejected, expired, maxlen or delivery_limit", s.reason))
	case c.changed("header-group") && (s.group == "" || len(s.numbers) > 0):
		return misuse("--header-group must not be empty, and cannot be combined with --numbers")
	case len(s.numbers) > 0 && (len(s.words()) > 0 || s.emptyKey):
		return misuse("--numbers cannot be combined with --routing-key, --header or --text")
	case s.dead && s.unacknowledged:
		return misuse("--dead-lettered cannot be combined with --unacknowledged")
	case strings.HasPrefix(s.header, "="):
		return misuse("--header must have a name, as in name or name=value")
	case !utf8.ValidString(s.key) || !utf8.ValidString(s.header) || !utf8.ValidString(s.text) || !utf8.ValidString(s.source):
		return badArgument("the selection is not valid UTF-8; check the encoding of your terminal or script")
	}
	return nil
}

// kind returns the API path segment for the selected messages: "exchanges" for delayed messages, and otherwise "queues".
func (s *selection) kind() string {
	if s.delayed {
		return "exchanges"
	}
	return "queues"
}

// body returns the selection as a request body. The paging arguments are ignored if messages are selected by number.
func (s *selection) body(after uint64, limit int) map[string]any {
	if len(s.numbers) > 0 {
		return map[string]any{"numbers": s.numbers, "state": s.state()}
	}
	body := map[string]any{"filter": s.words(), "state": s.state(), "after": after, "limit": limit}
	if s.through > 0 {
		body["through"] = s.through
	}
	return body
}

// messageCommands returns the commands for individual messages. Only peek also exists in RabbitMQ.
func messageCommands() []*command {
	return []*command{peekCommand(), listMessages(), deleteMessages(), moveMessages(), requeueMessages()}
}

// messagesPath returns the API path of the messages in a queue or a delayed-message exchange.
func messagesPath(c *call, name string, s *selection, more ...string) string {
	return control.Path(append([]string{"warren", s.kind(), c.vhost, name, "messages"}, more...)...)
}

// browsed is a page of messages.
type browsed struct {
	Messages []row
	Next     *uint64
}

// fetchMessages fetches the next page of selected messages.
func fetchMessages(c *call, queue string, s *selection, after uint64, limit int) (page browsed, err error) {
	query := url.Values{"after": {strconv.FormatUint(after, 10)}, "limit": {strconv.Itoa(limit)}, "state": {s.state()}}
	for name, value := range s.words() {
		query.Set(name, value)
	}
	if s.withoutPayloads {
		query.Set("truncate", "0")
	}
	err = c.node.Get(c.ctx, messagesPath(c, queue, s)+"?"+query.Encode(), &page)
	if s.through > 0 {
		page.Messages = slices.DeleteFunc(page.Messages, func(m row) bool { number, _ := m["number"].(float64); return number > float64(s.through) })
		if page.Next != nil && *page.Next >= s.through {
			page.Next = nil
		}
	}
	if s.emptyKey {
		page.Messages = slices.DeleteFunc(page.Messages, func(m row) bool { return m["routing_key"] != "" })
	}
	return page, orMissing(err, noObject())
}

// browseMessages passes each selected message to the callback until the callback returns false.
func browseMessages(c *call, queue string, s selection, limit int, see func(row) (more bool)) error {
	for _, n := range s.numbers {
		page, err := fetchMessages(c, queue, &s, uint64(max(n, 1)-1), 1)
		if err != nil {
			return err
		}
		if len(page.Messages) == 1 && page.Messages[0]["number"] == float64(n) && !see(page.Messages[0]) {
			return nil
		}
	}
	if len(s.numbers) > 0 {
		return nil
	}
	for after := uint64(0); ; {
		page, err := fetchMessages(c, queue, &s, after, min(limit, pageMessages))
		if err != nil {
			return err
		}
		for _, m := range page.Messages {
			if !see(m) {
				return nil
			}
		}
		if page.Next == nil {
			return nil
		}
		after = *page.Next
	}
}

// withReadableBody replaces an encoded AMQP 1.0 body with its text if the output is a table. Programs get the payload as the node sent it.
func withReadableBody(c *call, m row) row {
	body, decoded := m["amqp10_body"].(map[string]any)
	if decoded && !c.out.machineReadable() && c.out.formatted() != "erlang" {
		m["payload"], m["payload_encoding"] = body["text"], body["encoding"]
	}
	return m
}

func peekCommand() *command {
	return &command{
		use: "peek [--vhost <vhost>] <queue> <position>", minArgs: 2, maxArgs: 2, section: messages, tools: inQueues, format: "pretty_table",
		short: "Shows one message of a queue, by position, without removing it",
		run: func(c *call, args []string) error {
			position, err := strconv.Atoi(args[1])
			if err != nil || position < 1 {
				return misuse("position value must be a positive integer")
			}
			if _, err := c.announce("Peeking at quorum queue %s at position %d on node %s ...", args[0], position); err != nil {
				return err
			}
			var found row
			err = browseMessages(c, args[0], selection{}, position, func(m row) bool {
				position--
				if position == 0 {
					found = withReadableBody(c, m)
				}
				return position > 0
			})
			if err != nil {
				return err
			}
			if found == nil {
				return &failure{code: exitUnavailable, text: "Target queue does not have a message at that position"}
			}
			if c.formatter == "json" {
				return c.out.printJSON(map[string]any{"result": "ok", "message": found})
			}
			keys := columns("payload exchange routing_key redelivered number state published_at properties")
			rows := xslices.Map(keys, func(key string) row { return row{"keys": key, "values": found[key]} })
			return c.out.rows(columns("keys values"), rows)
		},
	}
}

func listMessages() *command {
	var s selection
	limit := 50
	return &command{
		use: "list_messages [--vhost <vhost>] [--limit <limit>] <queue> [<column> ...]", minArgs: 1, maxArgs: -1, section: messages, tools: 0,
		short: "Lists the messages in a queue without removing them",
		long: "Only the messages of a stream have an `offset`. In a table, `payload` shows an AMQP 1.0 value or sequence body " +
			"as text or JSON. In the other formats, `payload` has the encoded body, and the column `amqp10_body` has the readable form.",
		columns: columns("number offset state consumer_tag redelivered requeue_count failed published_at expires_at " +
			"reason died_at exchange routing_key payload_bytes payload payload_encoding amqp10_body properties"),
		flags: func(f *pflag.FlagSet) {
			s.flags(f)
			f.BoolVar(&s.unacknowledged, "unacknowledged", false, "select messages that have been delivered but not acknowledged")
			f.IntVar(&limit, "limit", limit, "maximum number of messages to list")
		},
		run: func(c *call, args []string) error {
			if err := s.resolve(c); err != nil {
				return err
			}
			shown := columns("number state routing_key payload_bytes payload")
			if len(args) > 1 {
				shown = args[1:]
			}
			for _, column := range shown {
				if !slices.Contains(c.command.columns, column) && column != "returned" { // the deprecated name of requeue_count
					return misuse("Info key(s) " + column + " are not supported")
				}
			}
			c.out.banner("Listing messages in queue '%s' in vhost '%s' ...", args[0], c.vhost)
			var rows []row
			err := browseMessages(c, args[0], s, limit, func(m row) bool {
				m["requeue_count"] = m["returned"] // fill the column from the field's deprecated name, which all node versions send
				rows = append(rows, withReadableBody(c, m))
				return len(rows) < limit
			})
			if err != nil {
				return err
			}
			return c.out.rows(shown, rows)
		},
	}
}

// operated is the result of an operation on messages.
type operated struct {
	Done, Held, Failed uint64
	Reason, Warning    string
	Next               *uint64
	Destinations       map[string]any // has the names of a requeue's queues as keys
	Unverified         uint64         // messages whose x-death a client published
}

// operate applies an operation to the selected messages in batches. It stops after as many messages as the queue held at the start, so that
// messages routed back to the queue cannot keep it running forever.
func operate(c *call, what, pastTense, queue string, s selection, to map[string]any) error {
	if err := s.resolve(c); err != nil {
		return err
	}
	total, err := messagesIn(c, queue, &s)
	if err != nil {
		return err
	}
	newOptions := s.through > 0 || s.reason != "" || s.source != "" || s.group != "" || s.originalAddress // an older node may ignore them, and change too many messages
	if c.dryRun || newOptions {
		if err = probeRelease(c); err != nil && !isNotFound(err) {
			return err
		}
	}
	current := err == nil
	if !current && newOptions {
		return &failure{code: exitUnavailable, text: "This node runs an older release, without --through, --death-reason, --death-queue, --header-group and --original-address. Upgrade the cluster first."}
	}
	if c.dryRun {
		c.node.Dry("POST", messagesPath(c, queue, &s, what))
	}
	var sum operated
	if current {
		sum, err = operateAll(c, what, queue, s, to, total)
	} else {
		sum, err = previewOnOlderNode(c, what, queue, s, total)
	}
	if sum.Unverified > 0 {
		c.out.warn(fmt.Sprintf("A client, such as a shovel or a migration, published the x-death header of %s, so it can name any queue. The selected messages name %q.",
			messageCount(sum.Unverified), slices.Sorted(maps.Keys(sum.Destinations))))
	}
	switch {
	case err != nil:
		return err
	case c.dryRun:
		return printPreview(c, what, sum)
	case sum.Failed > 0:
		return &failure{code: exitUnavailable, text: fmt.Sprintf("%s %s, but failed to %s %d: %s", pastTense, messageCount(sum.Done), what, sum.Failed, sum.Reason)}
	}
	text := pastTense + " " + messageCount(sum.Done)
	if sum.Held > 0 {
		text += fmt.Sprintf("; skipped %d unacknowledged", sum.Held)
	}
	return c.out.print(text, map[string]any{"result": "ok", "done": sum.Done, "unacknowledged": sum.Held, "held": sum.Held}) // "held" is the deprecated name of "unacknowledged"
}

// operateAll adds up the batches of an operation or of its dry run. It stops after the first batch with a failure.
func operateAll(c *call, what, queue string, s selection, to map[string]any, total int) (sum operated, err error) {
	var seen atomic.Int64
	ended := c.out.showProgress(what, func() (int, error) { return int(seen.Load()), nil }, total)
	defer ended()
	sum.Destinations = make(map[string]any)
	for after := uint64(0); ; {
		one, err := operateOnce(c, what, queue, s, to, after, max(1, total-int(seen.Load())))
		if err != nil {
			return sum, err
		}
		sum.Done, sum.Held, sum.Failed, sum.Reason = sum.Done+one.Done, sum.Held+one.Held, one.Failed, one.Reason
		sum.Warning, sum.Unverified = cmp.Or(sum.Warning, one.Warning), sum.Unverified+one.Unverified
		maps.Copy(sum.Destinations, one.Destinations)
		seen.Store(int64(sum.Done + sum.Held))
		if one.Failed > 0 || one.Next == nil || int(seen.Load()) >= total {
			return sum, nil
		}
		after = *one.Next
	}
}

// operateOnce processes one batch of selected messages. The batch starts after the given message number, and limit caps its size.
func operateOnce(c *call, what, queue string, s selection, to map[string]any, after uint64, limit int) (one operated, err error) {
	var page browsed
	if s.emptyKey {
		s.withoutPayloads = true
		page, err = fetchMessages(c, queue, &s, after, min(limit, pageMessages))
		if err != nil || len(page.Messages) == 0 {
			return operated{Next: page.Next}, err
		}
		for _, m := range page.Messages {
			number, _ := m["number"].(float64) // a missing number becomes 0, which the node rejects
			s.numbers = append(s.numbers, uint(number))
		}
	}
	body := s.body(after, limit)
	if to != nil {
		body["to"] = to
	}
	if s.originalAddress {
		body["original_address"] = true
	}
	if c.dryRun {
		body["dry_run"] = true
	}
	err = c.sendOrPreview(c.dryRun, "POST", messagesPath(c, queue, &s, what), body, &one)
	if s.emptyKey {
		one.Next = page.Next
	}
	return one, orMissing(err, noObject())
}

func messageCount(n uint64) string { return plural.Count(n, "message") }

// messagesIn returns an upper bound on the selected messages: the number of listed, delayed, dead-lettered or queued ones, before
// filtering.
func messagesIn(c *call, name string, s *selection) (int, error) {
	var in struct {
		Messages *int
		Dead     int `json:"messages_dlx"`
		Delayed  int `json:"messages_delayed"`
	}
	err := orMissing(c.node.Get(c.ctx, control.Path(s.kind(), c.vhost, name), &in), noObject())
	switch {
	case err != nil:
		return 0, err
	case len(s.numbers) > 0:
		return len(s.numbers), nil
	case s.delayed:
		return in.Delayed, nil
	case in.Messages == nil:
		return 0, &failure{code: exitUnavailable,
			text: fmt.Sprintf("The leader of queue '%s' did not report a message count. Check the queue with quorum_status, then try again.", name)}
	case s.dead:
		return in.Dead, nil
	}
	return *in.Messages, nil
}

func deleteMessages() *command {
	var s selection
	var yes bool
	return &command{
		use:     "delete_messages [--vhost <vhost>] [--routing-key <key>] [--header <name=value>] [--text <text>] [--yes] <queue>",
		minArgs: 1, maxArgs: 1, section: messages, tools: 0, defaultTimeout: 3600,
		short: "Deletes messages from a queue", long: selectionHelp,
		flags: func(f *pflag.FlagSet) {
			s.flags(f)
			f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
		},
		run: func(c *call, args []string) error {
			if err := c.confirm(yes, "Permanently delete messages from queue '%s'?", args[0]); err != nil {
				return err
			}
			c.out.banner("Deleting messages from queue '%s' in vhost '%s' ...", args[0], c.vhost)
			return operate(c, "delete", "Deleted", args[0], s, nil)
		},
	}
}

func moveMessages() *command {
	var s selection
	return &command{
		use:     "move_messages [--vhost <vhost>] [--routing-key <key>] [--header <name=value>] [--text <text>] <queue> <destination queue>",
		minArgs: 2, maxArgs: 2, section: messages, tools: 0, defaultTimeout: 3600,
		short: "Moves messages from one queue to another", long: selectionHelp, flags: s.flags,
		run: func(c *call, args []string) error {
			c.out.banner("Moving messages from queue '%s' to '%s' in vhost '%s' ...", args[0], args[1], c.vhost)
			return operate(c, "move", "Moved", args[0], s, map[string]any{"queue": args[1]})
		},
	}
}

func requeueMessages() *command {
	var s selection
	return &command{
		use:     "requeue_messages [--vhost <vhost>] [--original-address] [--routing-key <key>] [--header <name=value>] [--text <text>] <queue>",
		minArgs: 1, maxArgs: 1, section: messages, tools: 0, defaultTimeout: 3600,
		short: "Moves dead-lettered messages back to their source queues",
		long: "<queue> is the dead-letter queue. Each message returns to the queue that most recently dead-lettered it. " +
			"Consumers that retry to the address of a delivery, as Celery does, need --original-address. " +
			"With --delayed, <queue> is a delayed-message exchange, and the selected messages are routed immediately.\n\n" + selectionHelp,
		flags: func(f *pflag.FlagSet) {
			s.flags(f)
			f.BoolVar(&s.originalAddress, "original-address", false, "deliver with the exchange and routing key from x-death instead of the dead-letter address, still only to the source queue")
		},
		run: func(c *call, args []string) error {
			c.out.banner("Requeueing messages from queue '%s' in vhost '%s' ...", args[0], c.vhost)
			return operate(c, "requeue", "Requeued", args[0], s, nil)
		},
	}
}
