package ctl

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"reflect"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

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

// body builds the request body from the command line and the given extra arguments.
func (d *declared) body(more map[string]any) (map[string]any, error) {
	given, err := parseObject(d.arguments)
	if err != nil {
		return nil, err
	}
	arguments := make(map[string]any, len(given)+len(more))
	for name, value := range given {
		arguments[name] = value
	}
	for name, value := range more {
		arguments[name] = value
	}
	return map[string]any{"durable": !d.transient, "auto_delete": d.autoDelete, "arguments": arguments}, nil
}

// declareError maps the node's error responses to messages and exit codes.
func (c *call) declareError(err error) error {
	r, refused := errors.AsType[*control.Refusal](err)
	switch {
	case !refused:
		return err
	case r.Reason == "vhost_not_found":
		return noVHost(c.vhost)
	case r.Code == http.StatusNotFound:
		return &failure{code: exitData, text: r.Reason}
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
			c.banner("Declaring queue '%s' in vhost '%s' ...", args[0], c.vhost)
			more := map[string]any{}
			if kind != "" {
				more["x-queue-type"] = kind
			}
			body, err := d.body(more)
			if err != nil {
				return err
			}
			_, err = c.node.Put(c.ctx, control.Path("queues", c.vhost, args[0]), body)
			return c.succeeded(c.declareError(err))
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
			c.banner("Declaring exchange '%s' in vhost '%s' ...", args[0], c.vhost)
			body, err := d.body(nil)
			if err != nil {
				return err
			}
			body["type"], body["internal"] = kind, internal
			_, err = c.node.Put(c.ctx, control.Path("exchanges", c.vhost, args[0]), body)
			return c.succeeded(c.declareError(err))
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
			c.banner("Deleting exchange '%s' in vhost '%s' ...", args[0], c.vhost)
			path := control.Path("exchanges", c.vhost, args[0])
			if ifUnused {
				path += "?if-unused=true"
			}
			return c.succeeded(c.declareError(orMissing(c.node.Delete(c.ctx, path, ""), noObject())))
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

const bindingUse = " [--vhost <vhost>] [--routing-key <key>] [--arguments <json>] [--to-exchange] <exchange> <destination>"

func declareBinding() *command {
	var b binding
	return &command{
		use: "declare_binding" + bindingUse, minArgs: 2, maxArgs: 2, section: queues, tools: 0,
		short: "Binds a queue or an exchange to a source exchange", flags: b.flags,
		run: func(c *call, args []string) error {
			c.banner("Binding '%s' to exchange '%s' in vhost '%s' ...", args[1], args[0], c.vhost)
			arguments, err := parseObject(b.arguments)
			if err != nil {
				return err
			}
			err = c.node.Post(c.ctx, b.path(c.vhost, args), map[string]any{"routing_key": b.key, "arguments": arguments}, nil)
			return c.succeeded(c.declareError(err))
		},
	}
}

func deleteBinding() *command {
	var b binding
	return &command{
		use: "delete_binding" + bindingUse, minArgs: 2, maxArgs: 2, section: queues, tools: 0,
		short: "Deletes the binding that has the given routing key and arguments", flags: b.flags,
		run: func(c *call, args []string) error {
			c.banner("Unbinding '%s' from exchange '%s' in vhost '%s' ...", args[1], args[0], c.vhost)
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
			return noObject()
		},
	}
}
