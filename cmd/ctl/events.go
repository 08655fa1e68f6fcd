package ctl

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// eventCommand returns the command that streams the audit log in the format of RabbitMQ's events.
func eventCommand() *command {
	var duration int
	var pattern string
	return &command{
		use: "consume_event_stream [--duration|-d <seconds>] [--pattern <pattern>]", section: observability, tools: inDiagnostics, defaultTimeout: year,
		short: "Streams audit events from all nodes, one JSON object per line",
		flags: func(f *pflag.FlagSet) {
			f.IntVarP(&duration, "duration", "d", year, "number of seconds to stream")
			f.StringVar(&pattern, "pattern", ".*", "regular expression that event names must match, such as ^queue")
		},
		run: func(c *call, _ []string) error {
			matches, err := regexp.Compile(pattern)
			if err != nil {
				return badArgument("Bad argument: " + err.Error())
			}
			name, err := c.nodeName()
			if err != nil {
				return err
			}
			c.banner("Streaming events from node %s ...", name)
			return c.followEvents(matches, time.Duration(duration)*time.Second)
		},
	}
}

// changes returns the latest audit entries, newest first.
func (c *call) changes() (list []json.RawMessage, err error) {
	err = c.node.Get(c.ctx, control.Path("warren", "audit"), &list)
	return list, err
}

// followEvents prints new audit entries for the duration d.
func (c *call) followEvents(wanted *regexp.Regexp, d time.Duration) error {
	over := time.NewTimer(d)
	defer over.Stop()
	poll := time.NewTicker(logEvery)
	defer poll.Stop()
	before := make(map[string]bool)
	for first := true; ; first = false {
		list, err := c.changes()
		if err != nil {
			return err
		}
		now := make(map[string]bool, len(list))
		for _, line := range slices.Backward(list) {
			now[string(line)] = true
			if first || before[string(line)] {
				continue
			}
			if err := c.showEvent(line, wanted); err != nil {
				return err
			}
		}
		before = now
		select {
		case <-over.C:
			return nil
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-poll.C:
		}
	}
}

func (c *call) showEvent(line json.RawMessage, wanted *regexp.Regexp) error {
	var change struct {
		At                    int64
		Who, From, What, Node string
		Details               map[string]string
		Changes               []map[string]string // the individual changes merged into this audit entry
	}
	if err := decode(line, &change); err != nil {
		return err
	}
	if !wanted.MatchString(change.What) {
		return nil
	}
	if len(change.Changes) == 0 {
		change.Changes = append(change.Changes, change.Details)
	}
	for _, details := range change.Changes {
		event := map[string]any{
			"event": change.What, "timestamp_in_ms": change.At, "user_who_performed_action": change.Who, "from": change.From, "node": change.Node,
		}
		for name, value := range details {
			if _, taken := event[name]; !taken {
				event[name] = value
			}
		}
		if err := c.printJSON(event); err != nil {
			return err
		}
	}
	return nil
}

// decode parses a JSON response from a node.
func decode(b []byte, into any) error {
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("cannot parse the node's response: %w", err)
	}
	return nil
}
