package arguments

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
)

func TestExplainSaysWhyASettingIsIgnored(t *testing.T) {
	safe := table{"x-queue-type": "quorum", "x-dead-letter-exchange": "d", "x-dead-letter-strategy": "at-least-once"}
	for _, c := range []struct {
		args, policy table
		level        uint64
		key, reason  string
		warns        bool
	}{
		{args: safe, key: "dead-letter-strategy", reason: "overflow is drop-head", warns: true},
		{args: safe, policy: table{"overflow": "reject-publish"}, key: "dead-letter-strategy"},
		{policy: table{"dead-letter-routing-key": "k"}, key: "dead-letter-routing-key", reason: "no dead-letter-exchange"},
		{args: table{"x-mesage-ttl": 1}, key: "mesage-ttl", reason: `did you mean "x-message-ttl"?`},
		{args: table{"message-ttl": 1}, key: "message-ttl", reason: `did you mean "x-message-ttl"?`},
		{args: table{"owner": "me"}, key: "owner", reason: "unknown argument"},
		{args: table{"x-jms-topic": "t"}, key: "jms-topic"},
		{args: table{"x-queue-type": "stream", "x-local-max-age": "1D"}, key: "local-max-age", reason: "in a policy"},
		{args: table{"x-target-group-size": 5}, key: "target-group-size", reason: "in a policy"},
		{args: table{"x-queue-type": "stream"}, policy: table{"max-delivery-rate": 1}, key: "max-delivery-rate", reason: "only to classic and quorum"},
		{policy: table{"alternate-exchange": "a"}, key: "alternate-exchange", reason: "only to exchanges"},
		{policy: table{"delivery-limit": 1, "max-length": 1}, key: "max-length", reason: `classic queues ignore the whole policy "p"`},
		{args: table{"x-queue-type": "stream"}, policy: table{"federation-upstream": "u"}, key: "federation-upstream", reason: "only to classic and quorum"},
		{args: table{"x-internal-purpose": "federation"}, policy: table{"federation-upstream": "u"}, key: "federation-upstream", reason: "never federated"},
		{policy: table{"federation-upstream": "u"}, key: "federation-upstream"},
		{args: table{"x-delayed-retry-type": "all"}, key: "delayed-retry-type", reason: "delayed-retry-min is missing", warns: true},
		{args: table{"x-delayed-retry-type": "all"}, policy: table{"delayed-retry-min": 1}, key: "delayed-retry-type"},
		{args: table{"x-delayed-retry-type": "disabled"}, key: "delayed-retry-type"},
		{args: table{"x-delayed-retry-jitter": 0.5}, key: "delayed-retry-jitter", reason: "delayed-retry-type is missing", warns: true},
		{args: table{"x-cache-size": 5}, key: "cache-size", reason: "not turned on", warns: true},
		{args: table{"x-delivery-limit": "5"}, key: "delivery-limit", reason: "not a whole number"},
		{args: table{"x-delivery-limit": nil}, key: "delivery-limit", reason: "void"},
		{args: table{"x-queue-mode": "lazy"}, key: "queue-mode", reason: "one storage engine"},
		{args: table{"x-group-key": "group-id"}, level: level.Second, key: "group-key", reason: "needs cluster level 3", warns: true},
		{args: table{"x-message-deduplication": true}, level: level.Second, key: "message-deduplication", reason: "below cluster level 3"},
		{args: table{"x-max-delivery-rate": 1}, level: level.Third, key: "max-delivery-rate", reason: "below cluster level 4"},
		{args: table{"x-consumer-timeout-action": "close"}, level: level.Fifth, key: "consumer-timeout-action"},
	} {
		top := topology.New()
		if c.level != 0 {
			top.SetLevel(c.level)
		}
		commands := []topology.Command{
			topology.DeclareVHost{VHost: topology.VHost{Name: "v"}},
			topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q", Durable: true, Group: 1, Arguments: c.args}},
		}
		if c.policy != nil {
			commands = append(commands, topology.SetPolicy{VHost: "v", Policy: policy.Policy{Name: "p", Pattern: "q", Definition: c.policy}})
		}
		for _, command := range commands {
			if _, err := top.Apply(command); err != nil {
				t.Fatal(err)
			}
		}
		q := top.Queue("v", "q")
		entries := Explain(top, q)
		i := slices.IndexFunc(entries, func(e Entry) bool { return e.Key == c.key })
		if i < 0 || !strings.Contains(entries[i].Ignored, c.reason) || (entries[i].Ignored == "") != (c.reason == "") {
			t.Errorf("%+v: got %+v", c, entries)
		}
		if v := Effective(top, q)[c.key]; v != nil && c.reason != "" {
			t.Errorf("%+v: the effective value is %v", c, v)
		}
		if got := QueueWarnings(top, q); (len(got) > 0) != c.warns {
			t.Errorf("%+v: the warnings are %q", c, got)
		}
	}
}

func TestAQueueThatIsSetAsideShowsThatItKeepsEveryMessage(t *testing.T) {
	in := setting.Of(nil, table{"message-ttl": 1, "delivery-limit": 1, "dead-letter-exchange": "d", "dead-letter-strategy": "at-least-once"}, nil)
	in.NoDefaults = true
	for s, ignored := range map[*setting.Setting]bool{setting.MessageTTL: true, setting.DeliveryLimit: true, setting.DeadLetterStrategy: false} {
		if r := resolve(&in, s); (r.Ignored != "") != ignored {
			t.Errorf("%s: got %+v, want ignored = %v", s.Key, r, ignored)
		}
	}
}
