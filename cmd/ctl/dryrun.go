package ctl

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/cmd/control"
)

// Dry runs need no support from the node, so they work with any version. The tool computes the result from GET requests, and
// control.Client.Dry suppresses all other requests.

// wouldDo prints the result of a dry run. The given fields are added to JSON output.
func (c *call) wouldDo(text string, fields row) error {
	result := row{"result": "ok", "dry_run": true, "message": "Would " + text}
	maps.Copy(result, fields)
	if c.formatter == "json" {
		name, err := c.nodeName()
		if err != nil {
			return err
		}
		result["node"] = name
	}
	return c.printResult("Would "+text, result)
}

// reportedMessages formats the message count n. A nil n means that the queue's leader did not report a count.
func reportedMessages(n *uint64) string {
	if n == nil {
		return "an unknown number of messages"
	}
	return messageCount(*n)
}

type queueCounts struct {
	VHost     string
	Messages  *uint64
	Ready     *uint64 `json:"messages_ready"`
	Consumers int
}

func (c *call) previewPurge(name string) error {
	var q queueCounts
	if err := c.node.Get(c.ctx, control.Path("queues", c.vhost, name), &q); err != nil {
		return orMissing(err, noObject())
	}
	return c.wouldDo("purge "+reportedMessages(q.Ready), row{"selected": q.Ready})
}

func (c *call) previewQueueDeletion(name string, ifEmpty, ifUnused bool) error {
	var q queueCounts
	switch err := c.node.Get(c.ctx, control.Path("queues", c.vhost, name), &q); {
	case err != nil:
		return err
	case ifUnused && q.Consumers > 0:
		return &failure{code: exitUsage, text: "The queue is in use"}
	case ifEmpty && q.Ready != nil && *q.Ready > 0:
		return &failure{code: exitUsage, text: "The queue is not empty"}
	}
	return c.wouldDo("delete the queue and "+reportedMessages(q.Messages), row{"selected": q.Messages})
}

func (c *call) previewVHostDeletion(name string) error {
	var found []queueCounts
	if err := c.node.Get(c.ctx, control.Path("queues", name)+"?columns=vhost,messages", &found); err != nil {
		return orMissing(err, noVHost(name))
	}
	found = slices.DeleteFunc(found, func(q queueCounts) bool { return inOtherVHost(q.VHost, name) })
	total := new(uint64)
	for _, q := range found {
		if q.Messages == nil {
			total = nil
			break
		}
		*total += *q.Messages
	}
	return c.wouldDo(fmt.Sprintf("delete the virtual host and %d queue(s) with %s", len(found), reportedMessages(total)),
		row{"queues": len(found), "selected": total})
}

// previewOperation is the dry run of c.operate. It prints how many messages would be affected or skipped, examining at most total.
func (c *call) previewOperation(what, queue string, s selection, total int) error {
	var selected, held uint64
	s.withoutPayloads = true
	s.numbers = slices.Compact(slices.Sorted(slices.Values(s.numbers)))
	err := c.browse(queue, s, pageMessages, func(m row) bool {
		if m["state"] == "unacknowledged" {
			held++
		} else {
			selected++
		}
		return selected+held < uint64(total)
	})
	if err != nil {
		return err
	}
	c.node.Dry("POST", c.messagesPath(queue, &s, what))
	text := what + " " + messageCount(selected)
	if held > 0 {
		text += fmt.Sprintf(" and skip %d unacknowledged", held)
	}
	return c.wouldDo(text, row{"selected": selected, "done": 0, "unacknowledged": held, "held": held}) // "held" is the deprecated name of "unacknowledged"
}

func (c *call) previewScheduleChange(t *scheduleTarget, name, what string) error {
	var selected uint64
	_, err := c.eachScheduled(t, name, math.MaxInt, func(m row) {
		if (t.number == 0 && m["message_id"] == t.messageID) || m["number"] == float64(t.number) {
			selected++
		}
	})
	if err != nil {
		return err
	}
	return c.wouldDo(what+" "+messageCount(selected), row{"selected": selected})
}

func (c *call) wouldClose(count int) error {
	text := fmt.Sprintf("close %d connection(s)", count)
	return c.wouldDo(text, row{"selected": count, "value": "Would " + text})
}

func (c *call) previewUserDisconnect(user string) error {
	names, err := c.names("connections", "username", user)
	if err != nil {
		return err
	}
	return c.wouldClose(len(names))
}
