package rabbitmqadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/cmd/control"
)

// jsonArguments names the arguments whose value is JSON. All other values are sent as strings.
var jsonArguments = []string{"arguments", "definition", "priority", "properties", "value"}

// parameter is one item of command.arguments.
type parameter struct {
	names                []string // alternatives
	required, hasDefault bool
	defaultValue         string
}

func (c *command) parameters() (list []parameter) {
	for item := range strings.FieldsSeq(c.arguments) {
		item, optional := strings.CutSuffix(item, "?")
		names, defaultValue, hasDefault := strings.Cut(item, "=")
		list = append(list, parameter{strings.Split(names, "|"), !optional && !hasDefault, hasDefault, defaultValue})
	}
	return list
}

// values maps the names of a command's arguments to their text.
type values map[string]string

func (v values) has(name string) bool {
	_, ok := v[name]
	return ok
}

// parseArguments checks the name=value arguments and adds the defaults. For version 2, it returns the values of the options.
func (c *call) parseArguments() (values, error) {
	if c.version2 != nil {
		return c.version2.values, nil
	}
	parameters, v := c.command.parameters(), values{}
	for i, arg := range c.args {
		name, value, ok := strings.Cut(arg, "=")
		known := slices.ContainsFunc(parameters, func(p parameter) bool { return slices.Contains(p.names, name) })
		switch {
		case !ok: // do not quote the argument, which may be the second word of a password
			return nil, usagef("Argument %d is not in the name=value format of version 1. See also \"warrenctl %s\".", i+1, c.command.warrenctl)
		case !known && name == "vhost":
			return nil, usageError(`Argument "vhost" is not recognised; use --vhost`)
		case !known:
			return nil, usagef("Argument %q is not recognised; use: %s%s", name, c.command.name(), c.command.usage())
		case v.has(name) && v[name] != value:
			return nil, usagef("Argument %q was given more than once with different values", name)
		case name != "payload" && name != "payload_file" && !utf8.ValidString(value):
			return nil, usagef("Argument %q is not valid UTF-8", name)
		case slices.Contains(jsonArguments, name) && !json.Valid([]byte(value)):
			return nil, usagef("Could not parse JSON in argument %q; check its quotes, which the shell may have removed", name)
		}
		v[name] = value
	}
	for _, p := range parameters {
		if p.required && !slices.ContainsFunc(p.names, v.has) {
			return nil, usagef("mandatory argument %q is required", strings.Join(p.names, " or "))
		}
		// An empty exchange or properties_key means the default exchange or the empty routing key, which a path spells differently.
		name := p.names[0]
		if p.hasDefault && (!v.has(name) || (v[name] == "" && (name == "exchange" || name == "properties_key"))) {
			v[name] = p.defaultValue
		}
	}
	if !v.has("vhost") {
		v["vhost"] = cmp.Or(c.vhost, c.declareVHost)
	}
	return v, nil
}

// path fills in a route. It refuses an empty value, which would address another resource.
func (v values) path(route string) (string, error) {
	segments := strings.Split(route, "/")
	for i, segment := range segments {
		name := strings.Trim(segment, "{}")
		switch value := v[name]; {
		case name == segment:
		case value == "":
			return "", usagef("Argument %q must not be empty", name)
		case name != "destination_type":
			segments[i] = value
		case slices.Contains([]string{"queue", "q", "exchange", "e"}, value):
			segments[i] = value[:1]
		default:
			return "", usagef("destination_type must be queue or exchange, not %q", value)
		}
	}
	return control.Path(segments...), nil
}

// body returns the values as a JSON object. JSON arguments are copied as text, so that 1 and 1.0 remain different AMQP types.
func (v values) body() ([]byte, error) {
	object := map[string]any{}
	for name, value := range v {
		object[name] = value
		if slices.Contains(jsonArguments, name) {
			object[name] = json.RawMessage(value)
		}
	}
	if v.has("queue_type") {
		var given map[string]json.RawMessage
		if err := json.Unmarshal([]byte(v["arguments"]), &given); err != nil {
			return nil, usageError(`Argument "arguments" must be a JSON object`)
		}
		arguments := map[string]any{}
		for name, value := range given {
			arguments[name] = value
		}
		arguments["x-queue-type"] = v["queue_type"]
		object["arguments"] = arguments
	}
	return json.Marshal(object)
}

// request sends the values to the command's route.
func (c *call) request(ctx context.Context, v values) ([]byte, error) {
	path, err := v.path(c.command.route)
	if err != nil {
		return nil, err
	}
	var body []byte
	if c.command.method != http.MethodDelete {
		if body, err = v.body(); err != nil {
			return nil, err
		}
	}
	return c.send(ctx, c.command.method, path, body)
}

// change runs declare, delete, close and purge.
func (c *call) change(ctx context.Context) error {
	v, err := c.parseArguments()
	if err != nil {
		return err
	}
	if _, err := c.request(ctx, v); err != nil {
		return err
	}
	return c.status(c.command.kind + " " + c.command.verb + "d")
}

// scopedPath returns the path of a command that covers all virtual hosts unless one is selected.
func (c *call) scopedPath() string {
	collection, scoped := strings.CutSuffix(c.command.route, "/{vhost}")
	if scoped && c.vhost != "" {
		return control.Path(collection, c.vhost)
	}
	return control.Path(collection)
}
