package rabbitmqadmin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

// runAction runs a command of version 2.
func (c *call) runAction(ctx context.Context) error {
	v := c.version2.values
	v["vhost"] = cmp.Or(c.vhost, c.declareVHost)
	c.format = "table" // a configuration file of version 1 may have set another
	idempotent := v.take("idempotently") == "true"
	run := c.command.run
	if c.version2.run != nil {
		run = c.version2.run
	}
	err := run(c, ctx)
	if _, absent := errors.AsType[notFoundError](err); absent && idempotent {
		return nil
	}
	return err
}

// fetch decodes the response to a GET request for a route.
func (c *call) fetch(ctx context.Context, route, query string, into any) error {
	path, err := c.version2.values.path(route)
	if err != nil {
		return err
	}
	response, err := c.send(ctx, http.MethodGet, path+query, nil)
	if err != nil {
		return err
	}
	return decodeResponse(response, into)
}

// declareQueue declares a classic queue by default, whatever the virtual host's default type is. x-queue-type in --arguments overrides --type.
func (c *call) declareQueue(ctx context.Context) error {
	v := c.version2.values
	arguments, err := v.object("arguments")
	if err != nil {
		return err
	}
	queueType := strings.ToLower(v.take("queue_type"))
	switch inArguments, found := arguments["x-queue-type"]; {
	case !found:
		v["queue_type"] = cmp.Or(queueType, "classic")
	case queueType != "" && inArguments != queueType:
		c.warn("x-queue-type in --arguments overrides the type " + queueType)
	}
	return c.change(ctx)
}

func (c *call) declareStream(ctx context.Context) error {
	v := c.version2.values
	arguments, err := v.object("arguments")
	if err != nil {
		return err
	}
	for key, value := range c.version2.typed {
		if strings.HasPrefix(key, "x-") && v.take(key) != "" {
			arguments[key] = value
		}
	}
	v["queue_type"], v["durable"] = "stream", "true"
	if err := v.setJSON("arguments", arguments); err != nil {
		return err
	}
	return c.declareQueue(ctx)
}

// deleteBinding looks up the binding's properties_key, which the route needs.
func (c *call) deleteBinding(ctx context.Context) error {
	v := c.version2.values
	want, err := v.object("arguments")
	if err != nil {
		return err
	}
	var bindings []struct {
		RoutingKey    string `json:"routing_key"`
		PropertiesKey string `json:"properties_key"`
		Arguments     map[string]any
	}
	if err := c.fetch(ctx, strings.TrimSuffix(c.command.route, "/{properties_key}"), "", &bindings); err != nil {
		return err
	}
	for _, b := range bindings {
		if b.RoutingKey == v["routing_key"] && (len(b.Arguments)+len(want) == 0 || sameJSON(b.Arguments, want)) {
			v["properties_key"] = b.PropertiesKey
			return c.change(ctx)
		}
	}
	return notFoundError("a binding with this source, destination, routing key and arguments")
}

// sameJSON compares two values regardless of how their numbers are spelled, because the API shows the double 1.0 as 1.
func sameJSON(a, b any) bool {
	switch a := a.(type) {
	case json.Number:
		b, ok := b.(json.Number)
		x, errX := a.Float64()
		y, errY := b.Float64()
		return a == b || (ok && errX == nil && errY == nil && x == y && strings.ContainsAny(string(a+b), ".eE"))
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameJSON)
	}
	return reflect.DeepEqual(a, b)
}

// declareUser hashes the password here, so that it is not sent.
func (c *call) declareUser(ctx context.Context) error {
	v := c.version2.values
	password, name := v.take("password"), v.take("hashing_algorithm")
	if (password == "") == (v["password_hash"] == "") {
		return exitError{errors.New("pass either --password or --password-hash"), exitUsage}
	}
	algorithm, known := map[string]string{"": auth.SHA256, "SHA256": auth.SHA256, "SHA512": auth.SHA512}[strings.ReplaceAll(strings.ToUpper(name), "-", "")]
	if !known {
		return usagef("invalid value %q for --hashing-algorithm; use SHA256 or SHA512", name)
	}
	if password != "" {
		v["password_hash"] = base64.StdEncoding.EncodeToString(auth.NewPasswordHash(algorithm, password))
	}
	if password != "" || name != "" {
		v["hashing_algorithm"] = algorithm
	}
	return c.change(ctx)
}

// declarePolicy accepts the singular in --apply-to, such as quorum_queue.
func (c *call) declarePolicy(ctx context.Context) error {
	v := c.version2.values
	if target := v["apply-to"]; target != "all" && !strings.HasSuffix(target, "s") {
		v["apply-to"] += "s"
	}
	return c.change(ctx)
}

// editPolicy changes keys of a policy's definition, and keeps the rest of the policy.
func (c *call) editPolicy(ctx context.Context) error {
	v := c.version2.values
	var policy struct {
		Pattern    string
		ApplyTo    string `json:"apply-to"`
		Priority   json.Number
		Definition map[string]any
	}
	policy.Definition = map[string]any{}
	if err := c.fetch(ctx, c.command.route, "", &policy); err != nil {
		return err
	}
	switch {
	case v.has("definition"):
		patch, err := v.object("definition")
		if err != nil {
			return err
		}
		maps.Copy(policy.Definition, patch)
	case v.has("definition_key"):
		policy.Definition[v.take("definition_key")] = json.RawMessage(v.take("new_value"))
	default:
		for key := range strings.SplitSeq(v.take("definition_keys"), ",") {
			delete(policy.Definition, strings.TrimSpace(key))
		}
	}
	v["pattern"], v["apply-to"], v["priority"] = policy.Pattern, policy.ApplyTo, policy.Priority.String()
	if err := v.setJSON("definition", policy.Definition); err != nil {
		return err
	}
	return c.change(ctx)
}

// declareLink returns an action that declares a shovel or a federation upstream. All options except --name form the parameter's value.
func declareLink(component, protocol string) func(*call, context.Context) error {
	return func(c *call, ctx context.Context) error {
		in := c.version2
		delete(in.typed, "name")
		if protocol != "" {
			in.typed["src-protocol"], in.typed["dest-protocol"] = protocol, protocol
		}
		in.values = values{"component": component, "vhost": in.values["vhost"], "name": in.values["name"]}
		if err := in.values.setJSON("value", in.typed); err != nil {
			return err
		}
		return c.change(ctx)
	}
}

func (c *call) enableStableFeatureFlags(ctx context.Context) error {
	var flags []struct{ Name, State, Stability string }
	if err := c.fetch(ctx, "feature-flags", "", &flags); err != nil {
		return err
	}
	for _, flag := range flags {
		if flag.State != "disabled" || flag.Stability != "stable" {
			continue
		}
		c.version2.values["name"] = flag.Name
		if err := c.change(ctx); err != nil {
			return err
		}
	}
	return nil
}

// transferDefinitions returns an action that exports or imports. Unlike in version 1, the command decides the scope, and --vhost does not.
func transferDefinitions(oneVHost bool) func(*call, context.Context) error {
	return func(c *call, ctx context.Context) error {
		c.args, c.vhost = []string{cmp.Or(c.version2.values["file"], "-")}, ""
		if oneVHost {
			c.vhost = c.version2.values["vhost"]
		}
		return c.command.run(c, ctx)
	}
}

func (c *call) publishMessage(ctx context.Context) error {
	v := c.version2.values
	v["exchange"], v["payload_encoding"] = cmp.Or(v["exchange"], "amq.default"), "string"
	if file := v.take("payload_file"); file != "" && file != "-" { // without a payload, publish reads standard input
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()
		if v["payload"], err = readPayload(ctx, f); err != nil {
			return err
		}
	}
	return c.publish(ctx)
}

func (c *call) getMessages(ctx context.Context) error {
	c.version2.values["encoding"] = "auto"
	return c.get(ctx)
}

func (c *call) checkHealth(ctx context.Context) error {
	if err := c.fetch(ctx, c.command.route, "", new(any)); err != nil {
		return exitError{fmt.Errorf("health check failed: %w", err), exitUnavailable}
	}
	if c.quiet {
		return nil
	}
	return c.print("health check passed\n")
}
