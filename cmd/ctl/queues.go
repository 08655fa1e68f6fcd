package ctl

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

func queueCommands() []*command {
	var ifEmpty, ifUnused, force bool
	return []*command{
		{
			use:     "delete_queue [--vhost <vhost>] <queue_name> [--if-empty|-e] [--if-unused|-u] [--force|-f]",
			minArgs: 1, maxArgs: 1, section: queues, tools: inCtl, short: "Deletes a queue and its messages",
			flags: func(f *pflag.FlagSet) {
				f.BoolVarP(&ifEmpty, "if-empty", "e", false, "delete the queue only if it has no messages")
				f.BoolVarP(&ifUnused, "if-unused", "u", false, "delete the queue only if it has no consumers")
				f.BoolVarP(&force, "force", "f", false, "ignored; a queue that has no leader is deleted even without this option")
			},
			run: func(c *call, args []string) error { return c.deleteQueue(args[0], ifEmpty, ifUnused, force) },
		},
		{
			use: "purge_queue <queue>", minArgs: 1, maxArgs: 1, section: queues, tools: inCtl, short: "Deletes all ready messages from a queue",
			run: func(c *call, args []string) error {
				c.banner("Purging queue '%s' in vhost '%s' ...", args[0], c.vhost)
				err := c.node.Delete(c.ctx, control.Path("queues", c.vhost, args[0], "contents"), "")
				if err == nil && c.dryRun {
					return c.previewPurge(args[0])
				}
				if isMissing(err) {
					return noObject()
				}
				return c.succeeded(err)
			},
		},
		{
			use: "pause_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, section: queues, tools: inCtl,
			short: "Stops deliveries from a queue until it is resumed; publishing continues",
			run:   func(c *call, args []string) error { return c.changeDeliveries("Pausing", args[0], "pause") },
		},
		{
			use: "resume_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, section: queues, tools: inCtl, short: "Resumes deliveries from a paused queue",
			run: func(c *call, args []string) error { return c.changeDeliveries("Resuming", args[0], "resume") },
		},
	}
}

// changeDeliveries pauses or resumes a queue.
func (c *call) changeDeliveries(verb, name, action string) error {
	c.banner("%s queue '%s' in vhost '%s' ...", verb, name, c.vhost)
	_, err := c.node.Put(c.ctx, control.Path("queues", c.vhost, name, action), nil)
	if isMissing(err) {
		return noObject()
	}
	return c.succeeded(err)
}

func noObject() error {
	return &failure{code: exitData, text: "Object (queue, stream, exchange, etc) was not found", bare: true}
}

func (c *call) deleteQueue(name string, ifEmpty, ifUnused, force bool) error {
	if name == "" {
		return badArgument("Bad argument: queue name cannot be an empty string")
	}
	condition := ""
	q := url.Values{}
	if ifEmpty {
		q.Set("if-empty", "true")
		condition = "if queue is empty "
	}
	if ifUnused {
		q.Set("if-unused", "true")
		if condition != "" {
			condition += "and "
		}
		condition += "if queue is unused "
	}
	if force {
		q.Set("force", "true")
	}
	c.banner("Deleting queue '%s' on vhost '%s' %s...", name, c.vhost, condition)
	path := control.Path("queues", c.vhost, name)
	var queue struct {
		Messages int `json:"messages_ready"`
	}
	err := c.node.Get(c.ctx, path, &queue)
	if err == nil {
		err = c.node.Delete(c.ctx, path+"?"+q.Encode(), "")
	}
	if isMissing(err) {
		return &failure{code: exitUsage, text: "No such queue was found"}
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok {
		reason := r.Reason
		switch {
		case strings.HasSuffix(reason, " in use"):
			reason = "The queue is in use"
		case strings.HasSuffix(reason, " not empty"):
			reason = "The queue is not empty"
		}
		return &failure{code: exitUsage, text: reason}
	}
	if err != nil {
		return err
	}
	if c.dryRun {
		return c.previewQueueDeletion(name, ifEmpty, ifUnused)
	}
	return c.message(fmt.Sprintf("Queue was successfully deleted with %d ready messages", queue.Messages))
}
