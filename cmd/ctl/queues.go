package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
)

const bindingColumns = "source_name source_kind destination_name destination_kind routing_key arguments"

func queueCommands() []*command {
	var ifEmpty, ifUnused, force bool
	return []*command{
		listing{path: inVHost("exchanges"), defaults: columns("name type"), banner: bannerFunc("Listing exchanges for vhost %s ...", itsVHost)}.lists(command{
			use: "list_exchanges [--vhost <vhost>] [--no-table-headers] [<column> ...]", short: "Lists exchanges", section: queues, tools: inBoth,
			columns: columns("name type durable auto_delete internal arguments policy"),
		}),
		listing{
			path: inVHost("bindings"), defaults: columns(bindingColumns), banner: bannerFunc("Listing bindings for vhost %s...", itsVHost),
			from:  map[string]string{"source_name": "source", "destination_name": "destination", "destination_kind": "destination_type"},
			shape: func(r row) { r["source_kind"] = "exchange" },
		}.lists(command{
			use: "list_bindings [--vhost <vhost>] [--no-table-headers] [<column> ...]", short: "Lists bindings", section: queues, tools: inBoth,
			columns: columns(bindingColumns),
		}),
		{
			use:     "delete_queue [--vhost <vhost>] <queue_name> [--if-empty|-e] [--if-unused|-u] [--force|-f]",
			minArgs: 1, maxArgs: 1, section: queues, tools: inCtl, short: "Deletes a queue and its messages",
			flags: func(f *pflag.FlagSet) {
				f.BoolVarP(&ifEmpty, "if-empty", "e", false, "delete the queue only if it has no messages")
				f.BoolVarP(&ifUnused, "if-unused", "u", false, "delete the queue only if it has no consumers")
				f.BoolVarP(&force, "force", "f", false, "ignored; a queue that has no leader is deleted even without this option")
			},
			run: func(c *call, args []string) error { return deleteQueue(c, args[0], ifEmpty, ifUnused, force) },
		},
		{
			use: "purge_queue <queue>", minArgs: 1, maxArgs: 1, section: queues, tools: inCtl, short: "Deletes all ready messages from a queue",
			run: func(c *call, args []string) error {
				c.out.banner("Purging queue '%s' in vhost '%s' ...", args[0], c.vhost)
				err := c.node.Delete(c.ctx, control.Path("queues", c.vhost, args[0], "contents"), "")
				if err == nil && c.dryRun {
					return previewPurge(c, args[0])
				}
				return c.succeeded(orMissing(err, noObject()))
			},
		},
		{
			use: "pause_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, section: queues, tools: inCtl,
			short: "Stops deliveries from a queue until it is resumed; publishing continues",
			run:   func(c *call, args []string) error { return changeDeliveries(c, "Pausing", args[0], "pause") },
		},
		{
			use: "resume_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, section: queues, tools: inCtl, short: "Resumes deliveries from a paused queue",
			run: func(c *call, args []string) error { return changeDeliveries(c, "Resuming", args[0], "resume") },
		},
	}
}

// changeDeliveries pauses or resumes a queue.
func changeDeliveries(c *call, verb, name, action string) error {
	c.out.banner("%s queue '%s' in vhost '%s' ...", verb, name, c.vhost)
	_, err := c.node.Put(c.ctx, control.Path("queues", c.vhost, name, action), nil)
	return c.succeeded(orMissing(err, noObject()))
}

func deleteQueue(c *call, name string, ifEmpty, ifUnused, force bool) error {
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
	c.out.banner("Deleting queue '%s' on vhost '%s' %s...", name, c.vhost, condition)
	path := control.Path("queues", c.vhost, name)
	var queue struct {
		Messages int `json:"messages_ready"`
	}
	err := c.node.Get(c.ctx, path, &queue)
	if err == nil {
		err = c.node.Delete(c.ctx, path+"?"+q.Encode(), "")
	}
	if isMissing(err) {
		return &failure{code: exitUsage, text: "No such queue was found", precise: describeMissing(err)}
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok && !isNotFound(err) {
		reason := r.Reason
		switch {
		case hasCode(err, errcode.InUse):
			reason = "The queue is in use"
		case hasCode(err, errcode.NotEmpty):
			reason = "The queue is not empty"
		}
		return &failure{code: exitUsage, text: reason}
	}
	if err != nil {
		return err
	}
	if c.dryRun {
		return previewQueueDeletion(c, name, ifEmpty, ifUnused)
	}
	return c.out.message(fmt.Sprintf("Queue was successfully deleted with %d ready messages", queue.Messages))
}

// reportedMessages formats the message count n. A nil n means that the queue's leader did not report a count.
func reportedMessages(n *uint64) string {
	if n == nil {
		return "an unknown number of messages"
	}
	return messageCount(*n)
}

type queueCounts struct {
	VHost       string
	Messages    *uint64
	Ready       *uint64 `json:"messages_ready"`
	Consumers   int
	Scheduled   uint64 `json:"messages_scheduled"`
	DeadLetters uint64 `json:"messages_dlx"`
}

func previewPurge(c *call, name string) error {
	var q queueCounts
	if err := c.node.Get(c.ctx, control.Path("queues", c.vhost, name), &q); err != nil {
		return orMissing(err, noObject())
	}
	return c.wouldDo("purge "+reportedMessages(q.Ready)+alsoDeleted(q.Scheduled, 0), row{"selected": q.Ready, "scheduled": q.Scheduled})
}

// previewQueueDeletion checks the conditions again, because a node of release 0.4.0 does not check them in a dry run.
func previewQueueDeletion(c *call, name string, ifEmpty, ifUnused bool) error {
	var q queueCounts
	switch err := c.node.Get(c.ctx, control.Path("queues", c.vhost, name), &q); {
	case err != nil:
		return err
	case ifUnused && q.Consumers > 0:
		return &failure{code: exitUsage, text: "The queue is in use"}
	case ifEmpty && q.Ready != nil && *q.Ready > 0:
		return &failure{code: exitUsage, text: "The queue is not empty"}
	}
	return c.wouldDo("delete the queue and "+reportedMessages(q.Messages)+alsoDeleted(q.Scheduled, q.DeadLetters),
		row{"selected": q.Messages, "scheduled": q.Scheduled, "pending_dead_letters": q.DeadLetters})
}

// declareCommands returns the rabbitmqadmin-style commands that manage queues, exchanges and bindings.
func declareCommands() []*command {
	return []*command{declareQueue(), declareExchange(), deleteExchange(), declareBinding(), deleteBinding(), publishCommand()}
}

// declared holds the flags common to queue and exchange declarations.
type declared struct {
	transient, autoDelete bool
	arguments             string
}

func (d *declared) flags(f *pflag.FlagSet) {
	f.BoolVar(&d.transient, "transient", false, "declare as non-durable")
	f.BoolVar(&d.autoDelete, "auto-delete", false, "delete automatically when the last consumer (of a queue) or binding (of an exchange) is removed")
	f.StringVar(&d.arguments, "arguments", "{}", "optional arguments (x-arguments), as a JSON object")
}

// body builds the request body from the command line. Unless queueType is empty, it overrides the argument x-queue-type.
func (d *declared) body(queueType string) (map[string]any, error) {
	given, err := parseObject(d.arguments)
	if err != nil {
		return nil, err
	}
	arguments := make(map[string]any, len(given))
	for name, value := range given {
		arguments[name] = value
	}
	if queueType != "" {
		arguments["x-queue-type"] = queueType
	}
	return map[string]any{"durable": !d.transient, "auto_delete": d.autoDelete, "arguments": arguments}, nil
}

// declareError maps the node's error responses to messages and exit codes.
func declareError(c *call, err error) error {
	r, refused := errors.AsType[*control.Refusal](err)
	switch {
	case !refused:
		return err
	case hasCode(err, errcode.VHostNotFound):
		return noVHost(c.vhost)
	case isMissing(err):
		return &failure{code: exitData, text: describeMissing(err)}
	case r.Code == http.StatusBadRequest:
		return &failure{code: exitUsage, text: r.Reason}
	}
	return err
}

func declareQueue() *command {
	var d declared
	var kind string
	return &command{
		use:     "declare_queue [--vhost <vhost>] [--type <quorum|classic|stream>] [--arguments <json>] [--auto-delete] [--transient] <queue>",
		minArgs: 1, maxArgs: 1, section: queues, tools: 0,
		short: "Declares a queue; succeeds if an equivalent queue already exists",
		flags: func(f *pflag.FlagSet) {
			d.flags(f)
			f.StringVar(&kind, "type", "", "queue type: quorum, classic or stream (default: the virtual host's default queue type)")
		},
		run: func(c *call, args []string) error {
			c.out.banner("Declaring queue '%s' in vhost '%s' ...", args[0], c.vhost)
			body, err := d.body(kind)
			if err != nil {
				return err
			}
			_, err = c.node.Put(c.ctx, control.Path("queues", c.vhost, args[0]), body)
			return c.succeeded(declareError(c, err))
		},
	}
}

func declareExchange() *command {
	var d declared
	var internal bool
	kind := "direct"
	return &command{
		use:     "declare_exchange [--vhost <vhost>] [--type <type>] [--arguments <json>] [--auto-delete] [--transient] [--internal] <exchange>",
		minArgs: 1, maxArgs: 1, section: queues, tools: 0,
		short: "Declares an exchange; succeeds if an equivalent exchange already exists",
		flags: func(f *pflag.FlagSet) {
			d.flags(f)
			f.StringVar(&kind, "type", kind, "exchange type: direct, fanout, topic, headers, or a built-in plugin type such as x-consistent-hash")
			f.BoolVar(&internal, "internal", false, "accept messages only from other exchanges, not from publishers")
		},
		run: func(c *call, args []string) error {
			c.out.banner("Declaring exchange '%s' in vhost '%s' ...", args[0], c.vhost)
			body, err := d.body("")
			if err != nil {
				return err
			}
			body["type"], body["internal"] = kind, internal
			_, err = c.node.Put(c.ctx, control.Path("exchanges", c.vhost, args[0]), body)
			return c.succeeded(declareError(c, err))
		},
	}
}

func deleteExchange() *command {
	var ifUnused bool
	return &command{
		use: "delete_exchange [--vhost <vhost>] [--if-unused] <exchange>", minArgs: 1, maxArgs: 1,
		section: queues, tools: 0, short: "Deletes an exchange and its bindings",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&ifUnused, "if-unused", false, "delete the exchange only if nothing is bound to it")
		},
		run: func(c *call, args []string) error {
			c.out.banner("Deleting exchange '%s' in vhost '%s' ...", args[0], c.vhost)
			path := control.Path("exchanges", c.vhost, args[0])
			if ifUnused {
				path += "?if-unused=true"
			}
			return c.succeeded(declareError(c, orMissing(c.node.Delete(c.ctx, path, ""), noObject())))
		},
	}
}

// binding holds the flags that identify a binding.
type binding struct {
	key, arguments string
	toExchange     bool
}

func (b *binding) flags(f *pflag.FlagSet) {
	f.StringVar(&b.key, "routing-key", "", "routing key of the binding")
	f.StringVar(&b.arguments, "arguments", "{}", "arguments of the binding, as a JSON object")
	f.BoolVar(&b.toExchange, "to-exchange", false, "treat <destination> as an exchange instead of a queue")
}

// path returns the API path of the bindings between a source and a destination.
func (b *binding) path(vhost string, ends []string) string {
	kind := "q"
	if b.toExchange {
		kind = "e"
	}
	return control.Path("bindings", vhost, "e", ends[0], kind, ends[1])
}

// findEnds looks up the source and the destination, because the API does not say which of them is missing.
func (b *binding) findEnds(c *call, ends []string) error {
	kind := "queues"
	if b.toExchange {
		kind = "exchanges"
	}
	if err := c.node.Get(c.ctx, control.Path("exchanges", c.vhost, ends[0]), new(any)); err != nil {
		return err
	}
	return c.node.Get(c.ctx, control.Path(kind, c.vhost, ends[1]), new(any))
}

const bindingUse = " [--vhost <vhost>] [--routing-key <key>] [--arguments <json>] [--to-exchange] <exchange> <destination>"

func declareBinding() *command {
	var b binding
	return &command{
		use: "declare_binding" + bindingUse, minArgs: 2, maxArgs: 2, section: queues, tools: 0,
		short: "Binds a queue or an exchange to a source exchange", flags: b.flags,
		run: func(c *call, args []string) error {
			c.out.banner("Binding '%s' to exchange '%s' in vhost '%s' ...", args[1], args[0], c.vhost)
			arguments, err := parseObject(b.arguments)
			if err != nil {
				return err
			}
			err = c.node.Post(c.ctx, b.path(c.vhost, args), map[string]any{"routing_key": b.key, "arguments": arguments}, nil)
			if isMissingInPath(err) {
				err = cmp.Or(b.findEnds(c, args), err)
			}
			return c.succeeded(declareError(c, err))
		},
	}
}

func deleteBinding() *command {
	var b binding
	return &command{
		use: "delete_binding" + bindingUse, minArgs: 2, maxArgs: 2, section: queues, tools: 0,
		short: "Deletes the binding that has the given routing key and arguments", flags: b.flags,
		run: func(c *call, args []string) error {
			c.out.banner("Unbinding '%s' from exchange '%s' in vhost '%s' ...", args[1], args[0], c.vhost)
			var arguments map[string]any
			if err := json.Unmarshal([]byte(b.arguments), &arguments); err != nil || arguments == nil {
				return &failure{code: exitUnavailable, text: "JSON decoding error: " + b.arguments}
			}
			var found []struct {
				Key        string `json:"routing_key"`
				Properties string `json:"properties_key"`
				Arguments  map[string]any
			}
			if err := c.node.Get(c.ctx, b.path(c.vhost, args), &found); err != nil {
				return orMissing(err, noObject())
			}
			for _, one := range found {
				if one.Key == b.key && reflect.DeepEqual(one.Arguments, arguments) {
					return c.succeeded(c.node.Delete(c.ctx, b.path(c.vhost, args)+"/"+url.PathEscape(one.Properties), ""))
				}
			}
			return &failure{code: exitData, bare: true, text: fmt.Sprintf(
				"Exchange '%s' has no binding to '%s' with the routing key '%s' and these arguments in vhost '%s'", args[0], args[1], b.key, c.vhost)}
		},
	}
}
