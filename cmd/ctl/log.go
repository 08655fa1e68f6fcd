package ctl

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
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
				c.banner("Last %d lines of the log on node %s ...", lines, name)
				end, err := c.log(name, 0, lines)
				if err != nil {
					return err
				}
				return c.printResult(strings.Join(end.Lines, "\n"), map[string]any{"result": "ok", "value": end.Lines})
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
				c.banner("Streaming logs from node %s ...", name)
				return c.followLog(name, time.Duration(duration)*time.Second)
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
				c.banner("Log file location on node %s ...", name)
				var node struct {
					Files []string `json:"log_files"`
				}
				if err := c.node.Get(c.ctx, control.Path("nodes", name), &node); err != nil {
					return err
				}
				return c.printResult(strings.Join(node.Files, "\n"), map[string]any{"result": "ok", "node": name, "paths": node.Files})
			},
		},
	}
}

// logged is an excerpt of a node's log.
type logged struct {
	Lines []string
	Next  uint64
}

// log returns a node's newest log lines after the given cursor. The last argument limits the number of lines.
func (c *call) log(node string, after uint64, most int) (part logged, err error) {
	query := url.Values{"after": {strconv.FormatUint(after, 10)}, "lines": {strconv.Itoa(most)}}
	err = c.node.Get(c.ctx, control.Path("warren", "nodes", node, "log")+"?"+query.Encode(), &part)
	return part, err
}

// followLog prints new log lines for the duration d.
func (c *call) followLog(node string, d time.Duration) error {
	over := time.NewTimer(d)
	defer over.Stop()
	poll := time.NewTicker(logEvery)
	defer poll.Stop()
	last, err := c.log(node, 0, 0)
	for err == nil {
		select {
		case <-over.C:
			return nil
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-poll.C:
		}
		if last, err = c.log(node, last.Next, logAtOnce); err != nil {
			break
		}
		for _, line := range last.Lines {
			if _, err := fmt.Fprintln(c.Out, printable(line)); err != nil {
				return err
			}
		}
	}
	return err
}
