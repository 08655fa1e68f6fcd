package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// The exit codes of explain_route. They differ from all error codes, so that a script can tell a result from a failure.
const (
	exitNotRouted      = 1 // no queue gets the message
	exitRouteUncertain = 2 // the result depends on chance or on the publisher, or a limit was reached
)

// routeOptions describe the message whose route is explained.
type routeOptions struct {
	exchange, key, properties string
	headers, cc, bcc          []string
}

func explainRouteCommands() []*command {
	var o routeOptions
	return []*command{{
		use:     "explain_route [--vhost <vhost>] [--header <name=value>] [--properties <json>] <exchange> [<routing key>]",
		maxArgs: 2, section: messages, tools: 0,
		short: "Shows which queues would get a message and why, without publishing it",
		long: "The command lists the bindings that match, the bindings that do not match and why, alternate exchanges, and where dead letters would go. " +
			"The name of the default exchange is amq.default.\n\n" +
			"The exit code is 0 if a queue gets the message, 1 if none does, and 2 if that is uncertain, as with an x-local-random exchange.",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&o.exchange, "exchange", "", "the exchange, in place of the <exchange> argument")
			f.StringVar(&o.key, "routing-key", "", "the routing key, in place of the <routing key> argument")
			f.StringArrayVar(&o.headers, "header", nil, "a header, as name=value for a string or name:=value for a JSON value such as 7 or true; repeatable")
			f.StringArrayVar(&o.cc, "cc", nil, "an additional routing key in the CC header; repeatable")
			f.StringArrayVar(&o.bcc, "bcc", nil, "an additional routing key in the BCC header; repeatable")
			f.StringVar(&o.properties, "properties", "{}", "message properties, as a JSON object with keys such as headers and message_id")
		},
		run: func(c *call, args []string) error { return explainRoute(c, &o, args) },
	}}
}

func explainRoute(c *call, o *routeOptions, args []string) error {
	if err := o.takeArguments(c, args); err != nil {
		return err
	}
	properties, err := o.encodeProperties()
	if err != nil {
		return err
	}
	c.out.banner("Explaining the route from exchange '%s' in vhost '%s' ...", o.exchange, c.vhost)
	raw, err := fetchRoute(c, o, properties)
	if err != nil {
		return err
	}
	var report routeReport
	if err := json.Unmarshal(raw, &report); err != nil {
		return fmt.Errorf("decode the node's response: %w", err)
	}
	if err := c.out.print(report.text(), raw); err != nil {
		return err
	}
	switch report.Outcome {
	case "routed":
		return nil
	case "unroutable", "refused":
		return &failure{code: exitNotRouted, bare: true}
	}
	return &failure{code: exitRouteUncertain, bare: true}
}

// fetchRoute returns the node's report. A missing exchange is a result of this command and not a failure, so it becomes a report too.
func fetchRoute(c *call, o *routeOptions, properties string) (raw json.RawMessage, err error) {
	query := url.Values{"routing_key": {o.key}, "properties": {properties}}
	err = c.node.Get(c.ctx, control.Path("warren", "exchanges", c.vhost, o.exchange, "route")+"?"+query.Encode(), &raw)
	refusal, refused := errors.AsType[*control.Refusal](err)
	if !refused || !isMissing(err) {
		return raw, declareError(c, err)
	}
	var problem struct{ Detail string }
	if json.Unmarshal(refusal.Body, &problem) != nil || problem.Detail == "" { // only a missing exchange has a detail
		return nil, &failure{code: exitData, text: fmt.Sprintf("Virtual host '%s' does not exist, or the node's release does not have explain_route", c.vhost)}
	}
	none := []row{}
	return json.Marshal(row{
		"exchange": o.exchange, "routing_key": o.key, "outcome": "refused", "summary": problem.Detail, "incomplete": false,
		"queues": none, "queue_count": 0, "steps": none, "dead_letters": none,
	})
}

// takeArguments fills in the exchange and the routing key, unless flags have set them.
func (o *routeOptions) takeArguments(c *call, args []string) error {
	if !c.changed("exchange") {
		if len(args) == 0 {
			return misuse("name the exchange; the default exchange is amq.default")
		}
		o.exchange, args = args[0], args[1:]
	}
	if !c.changed("routing-key") && len(args) > 0 {
		o.key, args = args[0], args[1:]
	}
	if len(args) > 0 {
		return misuse("give the exchange and the routing key either as arguments or as options, not both")
	}
	o.exchange = cmp.Or(o.exchange, "amq.default")
	return nil
}

// encodeProperties returns the properties as JSON, including the headers from --header, --cc and --bcc.
func (o *routeOptions) encodeProperties() (string, error) {
	if !utf8.ValidString(fmt.Sprint(*o)) {
		return "", badArgument("an argument is not valid UTF-8; check the encoding of your terminal or script")
	}
	var properties, headers map[string]json.RawMessage
	if json.Unmarshal([]byte(o.properties), &properties) != nil || properties == nil {
		return "", misuse("--properties must be a JSON object")
	}
	if raw, ok := properties["headers"]; ok && json.Unmarshal(raw, &headers) != nil {
		return "", misuse("headers in --properties must be a JSON object")
	}
	added, err := o.flagHeaders()
	if err != nil || len(added) == 0 {
		return o.properties, err
	}
	for name, value := range headers {
		if _, twice := added[name]; twice {
			return "", misuse(fmt.Sprintf("header %q is given twice", name))
		}
		added[name] = value
	}
	if properties["headers"], err = json.Marshal(added); err != nil {
		return "", err
	}
	text, err := json.Marshal(properties)
	return string(text), err
}

func (o *routeOptions) flagHeaders() (map[string]any, error) {
	headers := make(map[string]any)
	for name, keys := range map[string][]string{"CC": o.cc, "BCC": o.bcc} {
		if len(keys) > 0 {
			headers[name] = keys
		}
	}
	for _, header := range o.headers {
		name, value, ok := strings.Cut(header, "=")
		name, isJSON := strings.CutSuffix(name, ":")
		_, twice := headers[name]
		switch {
		case !ok || name == "":
			return nil, misuse(fmt.Sprintf("--header %q must have the form name=value or name:=value", header))
		case twice:
			return nil, misuse(fmt.Sprintf("header %q is given twice", name))
		case !isJSON:
			headers[name] = value
		case json.Valid([]byte(value)):
			headers[name] = json.RawMessage(value)
		default:
			return nil, misuse(fmt.Sprintf("the value of --header %q is not JSON; use name=value for a string", header))
		}
	}
	return headers, nil
}

// routeReport is the response of the HTTP route behind explain_route.
type routeReport struct {
	explainedRoute
	DeadLetters []explainedRoute `json:"dead_letters"`
}

type explainedRoute struct {
	Queue            string // for the route of a dead letter, its source queue
	RoutingKey       string `json:"routing_key"`
	Outcome, Summary string
	QueueCount       int `json:"queue_count"`
	Queues           []struct {
		Name               string
		Candidate          bool
		DeadLetterExchange *string `json:"dead_letter_exchange"`
	}
	Steps []explainedStep
}

type explainedStep struct {
	Exchange, Type     string
	Missing            bool
	Notes              []string
	Matched, Unmatched []explainedBinding
	MatchedCount       int `json:"matched_count"`
	UnmatchedCount     int `json:"unmatched_count"`
	Alternate          *struct {
		Exchange, Source string
		Missing, Used    bool
	}
}

type explainedBinding struct {
	Destination, Reason string
	DestinationType     string `json:"destination_type"`
	RoutingKey          string `json:"routing_key"`
	Arguments           map[string]any
	Candidate           bool
	NearMiss            bool `json:"near_miss"`
}

// text formats the report for a terminal, with the verdict first. Names are quoted, so that spaces and line breaks in them are visible.
func (r *routeReport) text() string {
	lines := []string{r.Summary}
	for _, q := range r.Queues {
		line := fmt.Sprintf("  queue %q", q.Name)
		if q.Candidate {
			line += " (candidate)"
		}
		if q.DeadLetterExchange == nil {
			lines = append(lines, line+", no dead-letter exchange")
		} else {
			lines = append(lines, line+", dead letters go to "+exchangeLabel(*q.DeadLetterExchange))
		}
	}
	lines = appendOmitted(lines, r.QueueCount-len(r.Queues), "queues")
	for _, step := range r.Steps {
		lines = append(append(lines, ""), step.lines()...)
	}
	for _, dead := range r.DeadLetters {
		lines = append(lines, "", fmt.Sprintf("Dead letters of queue %q, with routing key %q:", dead.Queue, dead.RoutingKey), "  "+dead.Summary)
		for _, step := range dead.Steps {
			lines = append(lines, prefixed("  ", step.lines())...)
		}
	}
	return strings.Join(lines, "\n")
}

func exchangeLabel(name string) string {
	if name == "" {
		return "the default exchange"
	}
	return fmt.Sprintf("exchange %q", name)
}

func appendOmitted(lines []string, n int, what string) []string {
	if n <= 0 {
		return lines
	}
	return append(lines, fmt.Sprintf("  %s not shown: %d", what, n))
}

func (s *explainedStep) lines() []string {
	kind := s.Type
	if s.Missing {
		kind = "MISSING"
	}
	lines := []string{fmt.Sprintf("At %s (%s):", exchangeLabel(s.Exchange), kind)}
	if s.Missing {
		lines = append(lines, "  The exchange does not exist.")
	}
	lines = append(lines, prefixed("  ", s.Notes)...)
	lines = append(lines, texts(s.Matched)...)
	lines = appendOmitted(lines, s.MatchedCount-len(s.Matched), "matching bindings")
	lines = append(lines, texts(s.Unmatched)...)
	lines = appendOmitted(lines, s.UnmatchedCount-len(s.Unmatched), "other bindings")
	if a := s.Alternate; a != nil {
		state := "not used"
		if a.Used {
			state = "used"
		}
		if a.Missing {
			state = "MISSING"
		}
		lines = append(lines, fmt.Sprintf("  alternate  exchange %q, set by %s: %s", a.Exchange, a.Source, state))
	}
	return lines
}

func (b explainedBinding) String() string {
	state := "match"
	switch {
	case b.NearMiss:
		state = "near miss"
	case b.Reason != "":
		state = "no match"
	case b.Candidate:
		state = "candidate"
	}
	line := fmt.Sprintf("  %-10s key %q", state, b.RoutingKey)
	if arguments, err := encode(b.Arguments); err == nil && len(b.Arguments) > 0 { // decoded JSON can always be encoded
		line += " " + string(arguments)
	}
	line += fmt.Sprintf(" -> %s %q", b.DestinationType, b.Destination)
	if b.Reason != "" {
		line += ": " + b.Reason
	}
	return line
}
