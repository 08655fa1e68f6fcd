package ctl

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	logEvery  = 500 * time.Millisecond // interval between polls
	logAtOnce = 10_000                 // lines requested per poll; more than a node keeps in memory, so one poll returns them all
	year      = 365 * 24 * 60 * 60     // seconds
)

func logCommands() []*command {
	var lines, duration int
	return []*command{
		eventCommand(), observerCommand(),
		{
			use: "log_tail [--number|-N <number>]", section: observability, tools: inDiagnostics, short: "Shows the last lines of the node's log",
			flags: func(f *pflag.FlagSet) { f.IntVarP(&lines, "number", "N", 10, "number of lines to show") },
			run: func(c *call, _ []string) error {
				if lines < 1 {
					return misuse("--number must be positive")
				}
				name, err := c.targetNodeName()
				if err != nil {
					return err
				}
				c.out.banner("Last %d lines of the log on node %s ...", lines, name)
				end, err := fetchLog(c, name, 0, lines)
				if err != nil {
					return err
				}
				return c.out.print(strings.Join(end.Lines, "\n"), map[string]any{"result": "ok", "value": end.Lines})
			},
		},
		{
			use: "log_tail_stream [--duration|-d <seconds>]", section: observability, tools: inDiagnostics,
			defaultTimeout: year, short: "Streams new lines from the node's log",
			flags: func(f *pflag.FlagSet) { f.IntVarP(&duration, "duration", "d", year, "number of seconds to stream") },
			run: func(c *call, _ []string) error {
				name, err := c.targetNodeName()
				if err != nil {
					return err
				}
				c.out.banner("Streaming logs from node %s ...", name)
				return followLog(c, name, time.Duration(duration)*time.Second)
			},
		},
		{
			use: "log_location [--all|-a]", section: configuration, tools: inDiagnostics, short: "Shows where the node writes its log",
			flags: func(f *pflag.FlagSet) { f.BoolP("all", "a", false, "ignored; all locations are always shown") },
			run: func(c *call, _ []string) error {
				name, err := c.targetNodeName()
				if err != nil {
					return err
				}
				c.out.banner("Log file location on node %s ...", name)
				var node struct {
					Files []string `json:"log_files"`
				}
				if err := c.node.Get(c.ctx, control.Path("nodes", name), &node); err != nil {
					return err
				}
				return c.out.print(strings.Join(node.Files, "\n"), map[string]any{"result": "ok", "node": name, "paths": node.Files})
			},
		},
	}
}

// logged is an excerpt of a node's log.
type logged struct {
	Lines []string
	Next  uint64
}

// fetchLog returns a node's newest log lines after the given cursor. The last argument limits the number of lines.
func fetchLog(c *call, node string, after uint64, most int) (part logged, err error) {
	query := url.Values{"after": {strconv.FormatUint(after, 10)}, "lines": {strconv.Itoa(most)}}
	err = c.node.Get(c.ctx, control.Path("warren", "nodes", node, "log")+"?"+query.Encode(), &part)
	return part, err
}

// followLog prints new log lines for the duration d.
func followLog(c *call, node string, d time.Duration) error {
	over := time.After(d)
	poll := time.Tick(logEvery)
	last, err := fetchLog(c, node, 0, 0)
	for err == nil {
		select {
		case <-over:
			return nil
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-poll:
		}
		if last, err = fetchLog(c, node, last.Next, logAtOnce); err != nil {
			break
		}
		for _, line := range last.Lines {
			if _, err := fmt.Fprintln(c.out.stdout, printable(line)); err != nil {
				return err
			}
		}
	}
	return err
}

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
			if _, err := c.announce("Streaming events from node %s ..."); err != nil {
				return err
			}
			return followEvents(c, matches, time.Duration(duration)*time.Second)
		},
	}
}

// auditEntries returns the latest audit entries, newest first.
func auditEntries(c *call) (list []json.RawMessage, err error) {
	for attempt := 1; ; attempt++ { // the list fails if a node stops while it is read
		list = nil
		if err = c.node.Get(c.ctx, control.Path("warren", "audit"), &list); err == nil || attempt == 3 || !wait.Sleep(c.ctx, logEvery) {
			return list, err
		}
	}
}

// followEvents prints new audit entries for the duration d.
func followEvents(c *call, wanted *regexp.Regexp, d time.Duration) error {
	over := time.After(d)
	poll := time.Tick(logEvery)
	before := make(map[string]bool)
	for first := true; ; first = false {
		list, err := auditEntries(c)
		if err != nil {
			return err
		}
		now := make(map[string]bool, len(list))
		for _, line := range slices.Backward(list) {
			now[string(line)] = true
			if first || before[string(line)] {
				continue
			}
			if err := showEvent(c, line, wanted); err != nil {
				return err
			}
		}
		before = now
		select {
		case <-over:
			return nil
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-poll:
		}
	}
}

func showEvent(c *call, line json.RawMessage, wanted *regexp.Regexp) error {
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
		if err := c.out.printJSON(event); err != nil {
			return err
		}
	}
	return nil
}
