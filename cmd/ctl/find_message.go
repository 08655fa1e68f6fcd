package ctl

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// The exit codes of find_message when it has found nothing.
const (
	exitNoMessage  = 1 // the search was complete
	exitIncomplete = 2 // the message may be somewhere that could not be searched
)

// messageReport has the fields of a search's response that the text output needs.
type messageReport struct {
	Found, Complete           bool
	Summary                   string
	Locations, Removals, Gaps []reportLine
}

type reportLine struct {
	Text      string
	MessageID string `json:"message_id"`
}

func findCommands() []*command {
	var messageID, correlationID, header, queue string
	return []*command{{
		use:     "find_message [--vhost <vhost>] [--queue <queue>] (--message-id <id> | --correlation-id <id> | --header <name>=<value>)",
		section: messages,
		short:   "Shows where a message is, or when and why it was discarded, dead-lettered or not routed",
		long: "Searches the virtual host's queues and every node's record of recent removals. A message must meet all conditions that are given. " +
			"Acknowledged messages leave no record. Nothing is consumed.\n\n" +
			"The exit code is 0 if something was found, 1 if a complete search found nothing, and 2 if an incomplete search found nothing. " +
			"The output says why a search is incomplete.",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&messageID, "message-id", "", "find messages with this message ID")
			f.StringVar(&correlationID, "correlation-id", "", "find messages with this correlation ID")
			f.StringVar(&header, "header", "", "find messages that have a header with a value, given as name=value")
			f.StringVar(&queue, "queue", "", "search only this queue")
		},
		run: func(c *call, _ []string) error {
			if messageID+correlationID+header == "" {
				return misuse("give --message-id, --correlation-id or --header")
			}
			if header != "" && strings.Index(header, "=") < 1 {
				return misuse("--header must have the form name=value")
			}
			query := url.Values{}
			for name, value := range map[string]string{"message_id": messageID, "correlation_id": correlationID, "header": header, "queue": queue} {
				if value != "" {
					query.Set(name, value)
				}
			}
			return findMessage(c, query)
		},
	}}
}

func findMessage(c *call, query url.Values) error {
	if c.formatter == "csv" {
		return misuse("find_message has no CSV output; use --formatter json")
	}
	c.out.banner("Searching vhost '%s' ...", c.vhost)
	var raw json.RawMessage
	err := c.node.Get(c.ctx, control.Path("warren", "messages", c.vhost)+"?"+query.Encode(), &raw)
	if err != nil {
		text := fmt.Sprintf("no vhost '%s', or the node runs a release that cannot search for messages", c.vhost)
		return orMissing(err, &failure{code: exitData, text: text})
	}
	var report messageReport
	if err := json.Unmarshal(raw, &report); err != nil {
		return fmt.Errorf("decode the result of the search: %w", err)
	}
	if err := c.out.print(report.text(!query.Has("message_id")), raw); err != nil {
		return err
	}
	return report.outcome()
}

// outcome returns nil, or a failure that only sets the exit code.
func (r *messageReport) outcome() error {
	switch {
	case r.Found:
		return nil
	case r.Complete:
		return &failure{code: exitNoMessage, bare: true}
	default:
		return &failure{code: exitIncomplete, bare: true}
	}
}

// text formats the report. If withIDs is set, each line names its message, because the search may have matched different ones.
func (r *messageReport) text(withIDs bool) string {
	var b strings.Builder
	b.WriteString(r.Summary + "\n")
	for i, list := range [][]reportLine{r.Locations, r.Removals, r.Gaps} {
		if len(list) > 0 {
			b.WriteString("\n" + [...]string{"Now:", "Earlier:", "The search is incomplete:"}[i] + "\n")
		}
		for _, line := range list {
			if withIDs && line.MessageID != "" {
				line.Text = "message " + line.MessageID + ": " + line.Text
			}
			b.WriteString("  " + strings.ReplaceAll(line.Text, "\n", `\n`) + "\n") // a name must not be able to add a line
		}
	}
	return b.String()
}
