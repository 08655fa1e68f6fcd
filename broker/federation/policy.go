package federation

import (
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// The policy keys that choose upstreams.
const (
	byName    = "federation-upstream"
	bySet     = "federation-upstream-set"
	byPattern = "federation-upstream-pattern"
)

// allUpstreams is the implicit set of all upstreams in a vhost.
const allUpstreams = "all"

// choice is a policy's rule for selecting upstreams. The key is empty if the policy does not enable federation.
type choice struct {
	key, value string
	pattern    *pattern.Pattern
}

// CheckPolicy validates the federation keys of a policy definition. The check is not part of the state machine, because earlier releases
// accepted any value for these keys, and the state machine must still apply their commands.
func CheckPolicy(definition map[string]any) error {
	_, err := parseChoice(definition)
	return err
}

// PolicyWarnings returns a warning if a policy definition names an unknown upstream or upstream set.
func PolicyWarnings(t *topology.Topology, vhost string, definition map[string]any) []string {
	c, err := parseChoice(definition)
	c.resolve(t, vhost)
	component, noun := UpstreamComponent, "upstream"
	switch {
	case err == nil && c.key == byName:
	case err == nil && c.key == bySet && c.value != allUpstreams:
		component, noun = SetComponent, "upstream set"
	default:
		return nil
	}
	if _, exists := t.Parameter(vhost, component, c.value); exists {
		return nil
	}
	return []string{fmt.Sprintf("%s has no effect until the %s %.255q is defined in this virtual host", c.key, noun, c.value)}
}

// resolve removes the spaces around the name of the chosen upstream or set, as resolveName does.
func (c *choice) resolve(t *topology.Topology, vhost string) {
	if c.key == byName || c.key == bySet {
		c.value = resolveName(t, vhost, c.key, c.value) // each of these policy keys is also the name of its component
	}
}

// resolveName removes the spaces around a reference to an upstream or a set, unless a parameter has exactly that name.
func resolveName(t *topology.Topology, vhost, component, name string) string {
	if _, exists := t.Parameter(vhost, component, name); exists {
		return name
	}
	return strings.TrimSpace(name)
}

func parseChoice(definition map[string]any) (c choice, err error) {
	for _, k := range [...]struct{ key, noun string }{{byName, "upstream"}, {bySet, "upstream set"}, {byPattern, "upstream pattern"}} {
		value, given := definition[k.key]
		if !given {
			continue
		}
		if c.key != "" {
			return c, errors.New("cannot specify federation-upstream, federation-upstream-set or federation-upstream-pattern together")
		}
		text, ok := value.(string)
		if !ok {
			return c, fmt.Errorf("%s is not a valid federation %s name", policy.Term(value), k.noun)
		}
		c.key, c.value = k.key, text
	}
	if c.key != byPattern {
		return c, nil
	}
	if pattern.TooLarge(c.value) {
		return c, errors.New("federation-upstream-pattern is too large")
	}
	if c.pattern, err = pattern.Compile(c.value); err != nil {
		return c, fmt.Errorf("could not compile pattern %s to a regular expression. Error: %w", c.value, err)
	}
	return c, nil
}
