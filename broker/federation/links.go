package federation

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/linkscope"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/stabletext"
)

// The types of links.
const (
	ExchangeLink = "exchange"
	QueueLink    = "queue"
)

// internalPurpose is the argument that marks the queues and exchanges that a link creates on its upstream.
const internalPurpose = "x-internal-purpose"

// Link connects one local exchange or queue to one upstream.
type Link struct {
	VHost    string
	Type     string
	Name     string // the local exchange or queue
	Policy   string
	Upstream Upstream
	Err      error // set if the stored upstream, upstream set or policy is malformed
}

// source is the name of the exchange or queue on the upstream.
func (l *Link) source() string {
	if l.Type == ExchangeLink {
		return l.Upstream.Exchange
	}
	return l.Upstream.Queue
}

// key identifies the link's worker by vhost, local exchange or queue, upstream name and source name. Other settings are left out, so that
// changing them keeps the same worker and upstream queue.
func (l *Link) key() worker.Key {
	name := fmt.Sprintf("%s %s from %s", l.Type, stabletext.Quote(l.Name), stabletext.Quote(l.Upstream.Name))
	if l.source() != l.Name {
		name += fmt.Sprintf(" %s %s", l.Type, stabletext.Quote(l.source()))
	}
	return worker.Key{Kind: worker.Federation, VHost: l.VHost, Name: name}
}

func (l *Link) spec() worker.Spec {
	key := l.key()
	id := sha256.Sum256([]byte(key.VHost + "\x00" + key.Name))
	info := map[string]any{
		"id": hex.EncodeToString(id[:6]), "type": l.Type, "upstream": l.Upstream.Name, l.Type: l.Name, "upstream_" + l.Type: l.source(), "uri": "",
	}
	if len(l.Upstream.URIs) > 0 {
		info["uri"] = l.Upstream.URIs[0].String()
	}
	if l.Type == QueueLink {
		info["consumer_tag"] = l.Upstream.ConsumerTag
	}
	return worker.Spec{
		Key: key, Parameter: l.Upstream.Name, Definition: l, Info: info,
		ReconnectDelay: l.Upstream.ReconnectDelay, KeepCheckpoint: true, Err: l.Err,
	}
}

// Links lists the links required by the definitions, in no particular order. It scans a vhost's exchanges and queues only if a policy in
// that vhost selects an upstream.
func Links(t *topology.Topology) (links []*Link) {
	for _, vhost := range t.VHosts() {
		links = append(links, linksIn(t, linkscope.Scope{VHost: vhost})...)
	}
	return links
}

// linksIn lists the links of a vhost, or of one of its upstreams.
func linksIn(t *topology.Topology, scope linkscope.Scope) (links []*Link) {
	vhost, upstreams := scope.VHost, upstreamsIn(t, scope)
	if len(upstreams) == 0 {
		return nil
	}
	chosen := make(map[*policy.Policy][]parsedUpstream)
	for _, p := range t.Policies(vhost, false) {
		if list := choose(t, vhost, p, upstreams); len(list) > 0 {
			chosen[p] = list
		}
	}
	if len(chosen) == 0 {
		return nil
	}
	selects := func(p *policy.Policy) bool {
		if _, known := chosen[p]; !known && p.Inherits() { // a merged policy is not among the stored ones
			chosen[p] = choose(t, vhost, p, upstreams)
		}
		return chosen[p] != nil
	}
	for _, x := range t.Exchanges(vhost) {
		if p, _ := t.ExchangePolicies(x); selects(p) && federates(x) {
			links = appendLinks(links, Link{VHost: vhost, Type: ExchangeLink, Name: x.Name, Policy: p.Name}, chosen[p])
		}
	}
	for q, p := range t.EachQueuePolicy(vhost) {
		if selects(p) && queueFederates(q) {
			links = appendLinks(links, Link{VHost: vhost, Type: QueueLink, Name: q.Name, Policy: p.Name}, chosen[p])
		}
	}
	return links
}

// exchangeLinks lists the links that the definitions require for one exchange.
func exchangeLinks(t *topology.Topology, vhost, name string) []*Link {
	x := t.Exchange(vhost, name)
	if x == nil || !federates(x) {
		return nil
	}
	p, _ := t.ExchangePolicies(x)
	return linksUnder(t, p, Link{VHost: vhost, Type: ExchangeLink, Name: name})
}

// queueLinks lists the links that the definitions require for one queue.
func queueLinks(t *topology.Topology, vhost, name string) []*Link {
	q := t.Queue(vhost, name)
	if q == nil || !queueFederates(q) {
		return nil
	}
	p, _ := t.QueuePolicies(q)
	return linksUnder(t, p, Link{VHost: vhost, Type: QueueLink, Name: name})
}

// linksUnder lists the links of an exchange or queue whose policy is p, which may be nil.
func linksUnder(t *topology.Topology, p *policy.Policy, base Link) []*Link {
	if p == nil {
		return nil
	}
	base.Policy = p.Name
	return appendLinks(nil, base, choose(t, base.VHost, p, upstreamsIn(t, linkscope.Scope{VHost: base.VHost})))
}

func federates(x *topology.Exchange) bool { return x.Name != "" && !x.Internal }

func queueFederates(q *topology.Queue) bool {
	_, internal := q.Arguments[internalPurpose].(string)
	return !internal && !q.Exclusive && !q.Stream() && !q.Hidden()
}

// appendLinks appends one link per upstream, using base as a template. If an upstream set lists a source twice, the first entry wins.
func appendLinks(links []*Link, base Link, upstreams []parsedUpstream) []*Link {
	first := len(links)
	for _, u := range upstreams {
		l := base
		l.Upstream, l.Err = u.Upstream, u.err
		l.Upstream.Exchange, l.Upstream.Queue = cmp.Or(u.Exchange, l.Name), cmp.Or(u.Queue, l.Name)
		if !slices.ContainsFunc(links[first:], func(o *Link) bool { return o.Upstream.Name == u.Name && o.source() == l.source() }) {
			links = append(links, &l)
		}
	}
	return links
}

type parsedUpstream struct {
	Upstream
	err error
}

// upstreamsIn parses the upstreams in a scope, and returns them sorted by name.
func upstreamsIn(t *topology.Topology, scope linkscope.Scope) (all []parsedUpstream) {
	for _, p := range scope.Parameters(t, UpstreamComponent) {
		u, err := ParseUpstream(p.Name, p.Value)
		if err != nil {
			err = fmt.Errorf("invalid upstream %q: %w", p.Name, err)
		}
		all = append(all, parsedUpstream{u, err})
	}
	return all
}

// choose returns the upstreams selected by policy p. If the policy or upstream set is malformed, choose returns all of the vhost's
// upstreams with an error attached. Operators then see failed links, whereas an empty result would hide the problem.
func choose(t *topology.Topology, vhost string, p *policy.Policy, upstreams []parsedUpstream) (chosen []parsedUpstream) {
	c, err := parseChoice(p.Definition)
	if err != nil {
		return failed(upstreams, fmt.Errorf("invalid policy %q: %w", p.Name, err))
	}
	c.resolve(t, vhost)
	if c.key == bySet && c.value != allUpstreams {
		return chooseSet(t, vhost, c.value, upstreams)
	}
	for _, u := range upstreams {
		matches := (c.key == byName && u.Name == c.value) || (c.key == byPattern && c.pattern.Match(u.Name))
		if c.key == bySet || matches {
			chosen = append(chosen, u)
		}
	}
	return chosen
}

func chooseSet(t *topology.Topology, vhost, name string, upstreams []parsedUpstream) (chosen []parsedUpstream) {
	set, found := t.Parameter(vhost, SetComponent, name)
	if !found {
		return nil
	}
	members, err := new(Review).parseSet(name, set.Value)
	if err != nil {
		return failed(upstreams, fmt.Errorf("invalid upstream set %q: %w", name, err))
	}
	for _, m := range members {
		wanted := resolveName(t, vhost, UpstreamComponent, m.upstream)
		if i := slices.IndexFunc(upstreams, func(u parsedUpstream) bool { return u.Name == wanted }); i >= 0 {
			u := upstreams[i]
			u.err = cmp.Or(u.err, new(Review).apply(&u.Upstream, m.overrides, "upstream"))
			chosen = append(chosen, u)
		}
	}
	return chosen
}

func failed(upstreams []parsedUpstream, err error) []parsedUpstream {
	list := slices.Clone(upstreams)
	for i := range list {
		list[i].err = err
	}
	return list
}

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
