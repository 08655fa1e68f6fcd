package arguments

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Entry is one value that is written for a queue, whether or not it has an effect.
type Entry struct {
	Key string // without the prefix "x-"
	setting.Result
	Policy    string                 // the policy or operator policy that the value is from; set only if a policy inherits
	Overruled map[setting.Source]any // the values that lost to this one
	Warnings  []string               // why policies with this key are skipped
}

// inputs returns what decides the settings of a stored queue.
func inputs(t *topology.Topology, q *topology.Queue) setting.Inputs {
	user, operator := t.QueuePolicies(q)
	in := setting.Of(q.Arguments, Definition(user), Definition(operator))
	in.Level, in.Transient = t.Level(), q.Home != ""
	in.Predates[level.Third], in.Predates[level.Fourth] = t.AwaitsOptIn(q), len(q.IgnoredControls(q.Arguments)) > 0
	in.NoDefaults = t.Settings(q).Ageless
	_, internal := q.Arguments["x-internal-purpose"].(string)
	in.Private = q.Exclusive || internal
	return in
}

// resolve adds what Topology.Settings overrides for a queue that a standby has set aside. The overridden TTL is still stored, so
// Inputs.Resolve must return it.
func resolve(in *setting.Inputs, s *setting.Setting) setting.Result {
	r := in.Resolve(s)
	switch {
	case !in.NoDefaults || r.Source == "":
	case s == setting.DeadLetterStrategy && r.Value == "at-least-once":
		if in.Resolve(setting.DeadLetterExchange).Effective() != nil {
			r.Ignored = ""
		}
	case s == setting.MessageTTL, s == setting.DeliveryLimit, s == setting.DeadLetterStrategy:
		r.Ignored = "a standby has set this queue aside, so it keeps every message"
	}
	return r
}

// Definition returns the definition of a policy, or nil if there is no policy.
func Definition(p *policy.Policy) map[string]any {
	if p == nil {
		return nil
	}
	return p.Definition
}

// Effective returns the values that have an effect on a queue, by key.
func Effective(t *topology.Topology, q *topology.Queue) map[string]any {
	in, values := inputs(t, q), make(map[string]any)
	for _, s := range setting.All() {
		if v := resolve(&in, s).Effective(); v != nil {
			values[s.Key] = v
		}
	}
	return values
}

// Explain lists a queue's settings that have a policy key, then its other arguments, and then the keys of the policies that skip it. Each
// part is sorted. The first part includes the defaults that decide which messages another setting removes.
func Explain(t *topology.Topology, q *topology.Queue) (entries []Entry) {
	in, listed := inputs(t, q), make(map[string]bool)
	user, operator := t.QueuePolicies(q)
	var bySource map[setting.Source]*policy.Policy
	if user.Inherits() || operator.Inherits() {
		bySource = map[setting.Source]*policy.Policy{setting.FromPolicy: user, setting.FromOperatorPolicy: operator}
	}
	for _, s := range setting.All() {
		switch r := resolve(&in, s); {
		case r.Source != "" && s.Allowed(setting.InPolicy):
			e := Entry{Key: s.Key, Result: r, Policy: bySource[r.Source].Origin(s.Key), Overruled: overruled(&in, s, r.Source)}
			entries, listed[s.Name()] = append(entries, e), true
		case r.Source == "" && in.DefaultMatters(s):
			entries = append(entries, Entry{Key: s.Key, Result: setting.Result{Value: s.Default, Source: setting.FromDefault}})
		}
	}
	if s := setting.Deduplicate; t.AwaitsOptIn(q) { // clients that do not know of ignored entries rely on this one
		off := setting.Result{Value: false, Source: setting.FromDefault}
		entries = append(entries, Entry{Key: s.Key, Result: off, Overruled: overruled(&in, s, off.Source)})
	}
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Key, b.Key) })
	for _, name := range slices.Sorted(maps.Keys(q.Arguments)) {
		if !listed[name] {
			r := setting.Result{Value: q.Arguments[name], Source: setting.FromArgument, Ignored: whyIgnored(&in, name)}
			entries = append(entries, Entry{Key: strings.TrimPrefix(name, "x-"), Result: r})
		}
	}
	// A key that is already listed is not repeated, because released clients index the entries by key.
	for _, e := range append(skippedKeys(t, q, setting.FromPolicy, user), skippedKeys(t, q, setting.FromOperatorPolicy, operator)...) {
		if i := slices.IndexFunc(entries, func(other Entry) bool { return other.Key == e.Key }); i < 0 {
			entries = append(entries, e)
		} else if entries[i].Ignored == "" {
			entries[i].noteSkipped(e)
		}
	}
	return entries
}

// noteSkipped records the value that a skipped policy has for the same key, and why the policy is skipped.
func (e *Entry) noteSkipped(skipped Entry) {
	xmaps.Put(&e.Overruled, "skipped "+skipped.Source, skipped.Value)
	e.Warnings = append(e.Warnings, skipped.Ignored)
}

func overruled(in *setting.Inputs, s *setting.Setting, winner setting.Source) map[setting.Source]any {
	if s.Merge == setting.Joined {
		return nil
	}
	values := map[setting.Source]any{
		setting.FromArgument: in.Arguments[s.Name()], setting.FromPolicy: s.InDefinition(in.User), setting.FromOperatorPolicy: s.InDefinition(in.Operator),
	}
	maps.DeleteFunc(values, func(source setting.Source, v any) bool { return source == winner || v == nil })
	return values
}

// markers lists the arguments by which Warren recognizes the queues that it declares for its own features. They are not settings.
var markers = []string{topology.TailArgument, "x-internal-purpose", "x-jms-filters", "x-jms-no-local", "x-jms-shared", "x-jms-topic", "x-xmpp-gateway"}

// whyIgnored returns why an argument that no policy competes with has no effect, or "".
func whyIgnored(in *setting.Inputs, name string) string {
	switch s := setting.OfArgument(name); {
	case s != nil && in.Arguments[name] == nil:
		return "the value is void"
	case s != nil:
		return in.Resolve(s).Ignored
	case slices.Contains(markers, name):
		return ""
	}
	if remedy := Queue.remedy(name); remedy != "" {
		return "unknown argument; " + remedy
	}
	return "unknown argument"
}

// skippedKeys lists the keys of the policy that would be effective for q, if q's type supported all of them.
func skippedKeys(t *topology.Topology, q *topology.Queue, source setting.Source, effective *policy.Policy) (entries []Entry) {
	kind, best := policy.KindOf(q.Arguments), (*policy.Policy)(nil)
	for _, p := range t.Policies(q.VHost, source == setting.FromOperatorPolicy) {
		if len(p.UnsupportedKeys(kind)) == 0 || effective.Blocker(p) != nil || (best != nil && !p.Outranks(best)) {
			continue
		}
		if policy.NewSetAt(t.Level(), []*policy.Policy{{Pattern: p.Pattern, ApplyTo: p.ApplyTo}}).Match(kind, q.Name) != nil {
			best = p
		}
	}
	if best == nil {
		return nil
	}
	reason := fmt.Sprintf("%v ignore the whole %s %q, because it has %s",
		setting.TypeOf(q.Arguments), source, best.Name, strings.Join(best.UnsupportedKeys(kind), ", "))
	for _, key := range slices.Sorted(maps.Keys(best.Definition)) {
		entries = append(entries, Entry{Key: strings.TrimPrefix(key, "x-"), Result: setting.Result{Value: best.Definition[key], Source: source, Ignored: reason}})
	}
	return entries
}

// QueueWarnings returns a warning for each valid argument of a stored queue that lacks another setting or a cluster level, and the
// queue's RetryWarnings. Kind.Ineffective reports invalid values, and IgnoredControls the arguments that stay ignored after an upgrade.
func QueueWarnings(t *topology.Topology, q *topology.Queue) []string {
	warnings := RetryWarnings(t, q)
	for name, v := range q.Arguments {
		s := setting.OfArgument(name)
		if s == nil || !worthWarning(s) || !s.Values.Valid(v) {
			continue
		}
		in := inputs(t, q)
		if r := in.Resolve(s); r.Source == setting.FromArgument && r.Ignored != "" {
			warnings = append(warnings, fmt.Sprintf("argument %s has no effect: %s", name, r.Ignored))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// worthWarning leaves out the unused arguments and those for replicas, which client libraries add to every queue.
func worthWarning(s *setting.Setting) bool {
	if s.Unused != "" || s.Argument.Dormant || s.Needs == setting.Replication || s.Needs == setting.Retries {
		return false
	}
	return s.Needs != "" || s.Level > 0
}
