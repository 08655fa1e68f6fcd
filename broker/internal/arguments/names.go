package arguments

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// Kind is a kind of object that has arguments.
type Kind string

// The kinds of object.
const (
	Queue    Kind = "queue"
	Exchange Kind = "exchange"
	Binding  Kind = "binding"
	Consumer Kind = "consumer"
)

// known lists the arguments that Warren reads, by kind of object.
var known = map[Kind][]string{
	Queue: append(setting.Names(setting.Arguments(func(*setting.Setting) bool { return true })), "x-name-prefix"),
	Exchange: append(policy.DeduplicationArguments(),
		"alternate-exchange", topology.HashHeader, topology.HashProperty, "x-delayed-type", "x-recent-history-length", topology.MaxHops),
	Binding: {topology.HeadersMatch, topology.JMSSelector},
	Consumer: {
		"x-browse", "x-consumer-timeout", policy.TimeoutActionArgument, "x-filter", "x-priority",
		"x-stream-consumer-name", "x-stream-filter", "x-stream-match-unfiltered", "x-stream-offset",
	},
}

// maxWarnings limits the warnings for one declaration, which an HTTP response carries in its headers.
const maxWarnings = 5

// Suggest returns the known argument that name is probably meant to be. It returns "" if name is known or resembles no known argument.
func (k Kind) Suggest(name string) string {
	if slices.Contains(known[k], name) {
		return ""
	}
	if nearest := typed.Nearest(name, known[k]); nearest != "" || k == Binding { // a binding's other arguments are the headers that it matches
		return nearest
	}
	if k == Consumer && (name == "x-stream-consumer" || name == "x-consumer-name") {
		return "x-stream-consumer-name"
	}
	if k == Queue && strings.HasPrefix(name, "x-max-unack") { // such as x-max-unack or x-max-unacknowledged
		return setting.MaxUnacked.Name()
	}
	// Policy keys and three exchange arguments lack the prefix "x-", so it is often omitted or added by mistake.
	other, prefixed := strings.CutPrefix(name, "x-")
	if !prefixed {
		other = "x-" + name
	}
	if slices.Contains(known[k], other) {
		return other
	}
	return ""
}

// remedy says what to write instead of an unknown argument. It returns "" if name is known or resembles nothing.
func (k Kind) remedy(name string) string {
	if s := setting.Named(name); k == Queue && s != nil && !s.Allowed(setting.InArgument) && s.Queues != 0 {
		return "set " + s.Key + " in a policy"
	}
	if suggestion := k.Suggest(name); suggestion != "" {
		return fmt.Sprintf("did you mean %q?", suggestion)
	}
	return ""
}

// Warnings describes the probable mistakes in arguments that are accepted nonetheless.
func (k Kind) Warnings(declared topology.Arguments) (warnings []string) {
	for key, v := range declared {
		if remedy := k.remedy(key); remedy != "" {
			warnings = append(warnings, fmt.Sprintf("unknown argument %.64q has no effect; %s", key, remedy))
		} else if k == Queue || k == Exchange {
			warnings = append(warnings, spacesInTarget(key, v)...)
		}
	}
	slices.Sort(warnings)
	return warnings[:min(len(warnings), maxWarnings)]
}

// PolicyWarnings describes the probable mistakes in a valid policy definition.
func PolicyWarnings(definition map[string]any) (warnings []string) {
	for key, v := range definition {
		warnings = append(warnings, spacesInTarget(key, v)...)
	}
	slices.Sort(warnings)
	return append(warnings, scopeWarnings(definition)...)
}

// spacesInTarget warns of spaces around the name of an exchange or a routing key, which are never removed.
func spacesInTarget(key string, v any) []string {
	if s := setting.Named(key); s != nil && s.Values.Type == setting.Target {
		if text, _ := v.(string); text != strings.TrimSpace(text) {
			return []string{fmt.Sprintf("%s %.64q begins or ends with a space, which counts as part of the name", key, text)}
		}
	}
	return nil
}
