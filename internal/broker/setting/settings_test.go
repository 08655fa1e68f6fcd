package setting

import (
	"maps"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestDescriptorsAreComplete(t *testing.T) {
	for _, s := range All() {
		released := slices.Contains(ValidationOrder, s)
		for fault, found := range map[string]bool{
			"is defined twice":                            Named(s.Key) != s,
			"can be set nowhere":                          s.In == 0,
			"needs a description, values and queue types": s.Unused == "" && (s.Description == "" || s.Values.Text == "" || (s.Queues == 0 && !s.Auxiliary)),
			"needs a level":                               s.Allowed(InArgument) && !released && s.Level == 0,
			"has a checker that never sees it": (s.Argument.Check == AsRabbitMQ && !released) || (s.Argument.Check == WithGroups && s != GroupKey) ||
				(s.Argument.Check == WithDeduplication && !slices.Contains(DeduplicationOrder, s)),
			"is dormant, but queues do not record its level": s.Argument.Dormant && s != Deduplicate && !slices.Contains(Controls, s),
			"removes messages, so a standby needs its Limit": s.Removes == Waiting && s.Values.Type != Keyword && s.Limit == nil,
		} {
			if found {
				t.Errorf("%s %s", s.Key, fault)
			}
		}
	}
}

func sample(d Values) any {
	if d.Type == Keyword {
		return d.Words[1]
	}
	return map[Type]any{Integer: d.Max, Number: d.Most, Boolean: true, Age: "7D", Target: "name", Label: "name", Grouping: "group-id"}[d.Type]
}

func applied(in Inputs) (s queue.Settings) {
	in.Apply(&s)
	s.Deduplication = in.Deduplication()
	return s
}

func TestASettingReachesTheQueueUnlessItIsIgnored(t *testing.T) {
	checkSettingsReachTheQueue(t)
	checkSettingsReachTheQueue(t, DeduplicationScope, GroupKey) // they turn other settings off
}

func checkSettingsReachTheQueue(t *testing.T, omitted ...*Setting) {
	readElsewhere := []*Setting{QueueType, TimeoutAction, Locator, InitialGroupSize, InitialClusterSize, TargetGroupSize}
	args, definition := make(map[string]any), make(map[string]any)
	for _, s := range All() {
		if !slices.Contains(omitted, s) {
			args[s.Name()], definition[s.Key] = sample(s.Values), sample(s.Values)
		}
	}
	args[RetryMin.Name()] = 1
	for _, args[QueueType.Name()] = range QueueType.Values.Words {
		in := Of(args, definition, nil)
		with := applied(in)
		for _, s := range All() {
			if s.Auxiliary || slices.Contains(readElsewhere, s) {
				continue
			}
			less := Of(maps.Clone(args), maps.Clone(definition), nil)
			delete(less.Arguments, s.Name())
			delete(less.User, s.Key)
			without := applied(less)
			if r := in.Resolve(s); (r.Effective() != nil) != (with != without) {
				t.Errorf("%v: %s resolves to %+v, but Apply disagrees", in.Type, s.Key, r)
			}
			if s.Limit != nil && with != without && *s.Limit(&with) == *s.Limit(&without) {
				t.Errorf("%v: the Limit of %s is another setting's field", in.Type, s.Key)
			}
		}
		if n := testing.AllocsPerRun(10, func() { applied(in) }); n > 0 {
			t.Errorf("%v: resolving allocates %v times", in.Type, n)
		}
	}
}
