package ctl

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

func scheduleCommands() []*command {
	return []*command{listScheduled(), cancelScheduled(), reschedule()}
}

// scheduleTarget selects scheduled messages of a queue or of a delayed message exchange.
type scheduleTarget struct {
	exchange  bool
	messageID string
	number    uint64
}

func (t *scheduleTarget) exchangeFlag(f *pflag.FlagSet) {
	f.BoolVar(&t.exchange, "exchange", false, "use a delayed-message exchange; pass the exchange name as <queue>")
}

func (t *scheduleTarget) flags(f *pflag.FlagSet) {
	t.exchangeFlag(f)
	f.StringVar(&t.messageID, "message-id", "", "select all scheduled messages with this message ID")
	f.Uint64Var(&t.number, "number", 0, "select one message by the number that list_scheduled shows")
}

func (t *scheduleTarget) kind() string {
	if t.exchange {
		return "exchange"
	}
	return "queue"
}

func (t *scheduleTarget) path(vhost, name string, more ...string) string {
	return control.Path(append([]string{t.kind() + "s", vhost, name, "scheduled"}, more...)...)
}

func (t *scheduleTarget) notFound(vhost, name string) error {
	text := fmt.Sprintf("no queue '%s' in vhost '%s'; for a delayed-message exchange, add --exchange", name, vhost)
	if t.exchange {
		text = fmt.Sprintf("no exchange '%s' of type x-delayed-message in vhost '%s'", name, vhost)
	}
	return &failure{code: exitData, text: text}
}

func listScheduled() *command {
	var t scheduleTarget
	limit := 50
	return &command{
		use: "list_scheduled [--vhost <vhost>] [--exchange] [--limit <limit>] <queue> [<column> ...]", minArgs: 1, maxArgs: -1, section: messages,
		short:   "Lists scheduled messages in the order of their due times",
		long:    "The column due is the due time in UTC, and deliver_at is the same time in milliseconds since 1970.",
		columns: columns("number message_id due deliver_at exchange routing_key payload_bytes payload payload_encoding properties"),
		flags: func(f *pflag.FlagSet) {
			t.exchangeFlag(f)
			f.IntVar(&limit, "limit", limit, "maximum number of messages to list")
		},
		run: func(c *call, args []string) error {
			shown := columns("number message_id due routing_key payload_bytes payload")
			if len(args) > 1 {
				shown = args[1:]
			}
			for _, column := range shown {
				if !slices.Contains(c.command.columns, column) {
					return misuse("Info key(s) " + column + " are not supported")
				}
			}
			if limit < 1 {
				return misuse("--limit must be a positive integer")
			}
			c.out.banner("Listing scheduled messages in %s '%s' in vhost '%s' ...", t.kind(), args[0], c.vhost)
			var rows []row
			more, err := eachScheduled(c, &t, args[0], limit, func(m row) { rows = append(rows, m) })
			if err != nil {
				return err
			}
			if more && !c.out.terse() {
				defer c.out.warn("more messages are scheduled; raise --limit to list them")
			}
			return c.out.rows(shown, rows)
		},
	}
}

// eachScheduled calls visit for each scheduled message, up to the given limit. It reports whether more messages remain.
func eachScheduled(c *call, t *scheduleTarget, name string, limit int, visit func(row)) (more bool, err error) {
	after := new("")
	for after != nil && limit > 0 {
		var page struct {
			Messages []row
			Next     *string
		}
		query := url.Values{"after": {*after}, "limit": {strconv.Itoa(min(limit, pageMessages))}}
		if err := c.node.Get(c.ctx, t.path(c.vhost, name)+"?"+query.Encode(), &page); err != nil {
			return false, orMissing(err, t.notFound(c.vhost, name))
		}
		for _, m := range page.Messages {
			ms, _ := m["deliver_at"].(float64)
			m["due"] = time.UnixMilli(int64(ms)).UTC().Format("2006-01-02T15:04:05.000Z")
			visit(m)
		}
		limit, after = limit-len(page.Messages), page.Next
	}
	return after != nil, nil
}

func cancelScheduled() *command {
	var t scheduleTarget
	return &command{
		use: "cancel_scheduled [--vhost <vhost>] [--exchange] [--message-id <id>] [--number <number>] <queue>", minArgs: 1, maxArgs: 1, section: messages,
		short: "Deletes scheduled messages before they are due",
		long:  "Select the messages with either --message-id or --number. A canceled message is neither delivered nor dead-lettered.",
		flags: t.flags,
		run: func(c *call, args []string) error {
			return changeScheduled(c, &t, args[0], http.MethodDelete, nil, "cancel", "Canceling", "Canceled")
		},
	}
}

func reschedule() *command {
	var t scheduleTarget
	var at string
	return &command{
		use: "reschedule [--vhost <vhost>] [--exchange] [--message-id <id>] [--number <number>] --at <time> <queue>", minArgs: 1, maxArgs: 1, section: messages,
		short: "Changes the due time of scheduled messages",
		long:  "Select the messages with either --message-id or --number. A time in the past makes them due now.",
		flags: func(f *pflag.FlagSet) {
			t.flags(f)
			f.StringVar(&at, "at", "", "new due time: "+dueTimeForms)
		},
		run: func(c *call, args []string) error {
			due, ok := parseDueTime(at, time.Now())
			if !ok {
				return misuse("--at must be " + dueTimeForms)
			}
			if due > 0 && due < minDueMillis {
				return misuse("--at " + at + " is before March 1973; give the time in milliseconds, not seconds, or use --at now")
			}
			return changeScheduled(c, &t, args[0], http.MethodPut, map[string]int64{"deliver_at": due}, "reschedule", "Rescheduling", "Rescheduled")
		},
	}
}

const dueTimeForms = "now, a duration from now such as +90m, a time such as 2030-01-31T09:00:00Z, or milliseconds since 1970"

// minDueMillis is the earliest due time that the tool accepts, in Unix milliseconds. The limit catches a time given in seconds by mistake,
// which would be read as a date in 1970 and make the messages due immediately.
const minDueMillis = 100_000_000_000

// parseDueTime returns Unix milliseconds.
func parseDueTime(text string, now time.Time) (due int64, ok bool) {
	switch {
	case text == "now":
		return 0, true // 0 means the current time on the leader's clock
	case text != "" && text[0] == '+':
		d, err := time.ParseDuration(text)
		return now.Add(d).UnixMilli(), err == nil
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at.UnixMilli(), true
	}
	due, err := strconv.ParseInt(text, 10, 64)
	return due, err == nil
}

func changeScheduled(c *call, t *scheduleTarget, name, method string, body any, verb, doing, done string) error {
	if (t.messageID == "") == (t.number == 0) || (c.changed("number") && t.number == 0) {
		return misuse("select the messages with either --message-id or --number")
	}
	path := t.path(c.vhost, name, t.messageID)
	if t.number != 0 {
		path = t.path(c.vhost, name, "number", strconv.FormatUint(t.number, 10))
	}
	c.out.banner("%s messages in %s '%s' in vhost '%s' ...", doing, t.kind(), name, c.vhost)
	var changed struct{ Count uint64 }
	err := c.node.Request(c.ctx, method, path, body, &changed)
	if isMissing(err) {
		if isMissingInPath(err) {
			return t.notFound(c.vhost, name)
		}
		return &failure{code: exitData, text: err.Error()}
	}
	if err != nil {
		return err
	}
	if c.dryRun {
		return previewScheduleChange(c, t, name, verb)
	}
	return c.out.print(done+" "+messageCount(changed.Count), map[string]any{"result": "ok", "count": changed.Count})
}

func previewScheduleChange(c *call, t *scheduleTarget, name, what string) error {
	var selected uint64
	_, err := eachScheduled(c, t, name, math.MaxInt, func(m row) {
		if (t.number == 0 && m["message_id"] == t.messageID) || m["number"] == float64(t.number) {
			selected++
		}
	})
	if err != nil {
		return err
	}
	if selected == 0 {
		return &failure{code: exitData, text: "No scheduled message has this ID or number. It may already be due or canceled."}
	}
	return c.wouldDo(what+" "+messageCount(selected), row{"selected": selected})
}
