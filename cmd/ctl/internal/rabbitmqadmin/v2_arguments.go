package rabbitmqadmin

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// The type of a command's option follows from its name. All other options take text.
var (
	switchOptions  = strings.Fields("idempotently tracing stdin stdout predeclared-source predeclared-destination") // they take no value
	booleanOptions = strings.Fields("durable auto-delete trust-user-id bind-using-nowait")
	integerOptions = strings.Fields("priority count port page page-size max-length-bytes stream-max-segment-size-bytes " +
		"reconnect-delay prefetch-count max-hops ttl message-ttl")
	jsonOptions = strings.Fields("arguments definition properties value new-value publish-properties")

	mayBeEmpty = strings.Fields("routing-key exchange payload tags configure read write pattern description password password-hash expiration " +
		"source-exchange-routing-key destination-exchange-routing-key")
	shorthands = map[string]string{"routing-key": "k", "exchange": "e", "payload": "m", "payload-file": "f", "properties": "p",
		"queue": "q", "count": "c", "ack-mode": "a", "username": "u", "name": "n"}
)

// splitOption splits "option" or "option>key". The key names the value for the action, and defaults to the option with underscores.
func splitOption(text string) (option, key string) {
	option, key, renamed := strings.Cut(text, ">")
	if !renamed {
		key = strings.ReplaceAll(option, "-", "_")
	}
	return option, key
}

func (c *version2Command) parameters() []parameter {
	return (&command{arguments: c.options}).parameters()
}

// flags returns the command's own options.
func (c *version2Command) flags() *pflag.FlagSet {
	f := newVersion2FlagSet()
	for _, p := range c.parameters() {
		for _, name := range p.names {
			if option, _ := splitOption(name); slices.Contains(switchOptions, option) {
				f.Bool(option, false, "")
			} else {
				f.StringP(option, shorthands[option], "", "")
			}
		}
	}
	return f
}

// invocation is a command of version 2 with the values of its options.
type invocation struct {
	*version2Command
	values values
	typed  map[string]any // the values, as they are sent inside a JSON object
}

// bind checks the parsed options and adds the defaults.
func (c *version2Command) bind(f *pflag.FlagSet) (*invocation, error) {
	in := &invocation{c, values{}, map[string]any{}}
	for _, p := range c.parameters() {
		var all, given []string
		for _, name := range p.names {
			option, _ := splitOption(name)
			all = append(all, "--"+option)
			if f.Changed(option) {
				given = append(given, name)
			}
		}
		var err error
		switch {
		case len(given) > 1:
			return nil, usagef("%s cannot be combined", strings.Join(all, " and "))
		case len(given) == 1:
			option, _ := splitOption(given[0])
			err = in.set(given[0], f.Lookup(option).Value.String())
		case p.required:
			return nil, usagef("%s is required\nUsage: %s [global options] %s", strings.Join(all, " or "), Name, c.usage())
		case p.hasDefault:
			err = in.set(p.names[0], p.defaultValue)
		}
		if err != nil {
			return nil, err
		}
	}
	return in, nil
}

func (in *invocation) set(name, text string) error {
	option, key := splitOption(name)
	var typed any = text
	switch {
	case slices.Contains(switchOptions, option) || slices.Contains(booleanOptions, option):
		if text != "true" && text != "false" {
			return usagef("invalid value %q for --%s; use true or false", text, option)
		}
		typed = text == "true"
	case slices.Contains(integerOptions, option):
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || (n < 0 && option != "priority") {
			return usagef("invalid value %q for --%s; use a whole number", text, option)
		}
		typed, text = n, strconv.FormatInt(n, 10)
	case slices.Contains(jsonOptions, option):
		if !json.Valid([]byte(text)) {
			hint := "check its quotes, which the shell may have removed"
			if strings.HasSuffix(option, "value") && !strings.ContainsAny(text, "{[") {
				hint = `text needs double quotes, as in '"text"'`
			}
			return fmt.Errorf("--%s is not valid JSON; %s", option, hint)
		}
		typed = json.RawMessage(text)
	}
	if option != "payload" && !strings.HasSuffix(option, "file") && strings.ToValidUTF8(text, "") != text {
		return usagef("--%s is not valid UTF-8", option)
	}
	in.values[key], in.typed[key] = text, typed
	return nil
}

// take removes a value that is not part of the request, and returns it.
func (v values) take(key string) string {
	text := v[key]
	delete(v, key)
	return text
}

// object decodes a value that must be a JSON object. Its numbers stay text, so that 1 and 1.0 remain different AMQP types.
func (v values) object(key string) (map[string]any, error) {
	var object map[string]any
	if decodeResponse([]byte(v[key]), &object) != nil {
		return nil, fmt.Errorf("--%s must be a JSON object", key)
	}
	if object == nil {
		object = map[string]any{}
	}
	return object, nil
}

func (v values) setJSON(key string, value any) error {
	text, err := json.Marshal(value)
	v[key] = string(text)
	return err
}

func (c *version2Command) usage() string {
	text := strings.ReplaceAll(c.names, ", ", " | ")
	for _, p := range c.parameters() {
		var options []string
		for _, name := range p.names {
			option, _ := splitOption(name)
			if !slices.Contains(switchOptions, option) {
				option += " ..."
			}
			options = append(options, "--"+option)
		}
		if p.required {
			text += " " + strings.Join(options, "|")
		} else {
			text += " [" + strings.Join(options, "|") + "]"
		}
	}
	return text
}
