package arguments

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

type table = topology.Arguments

func TestCanonicalArguments(t *testing.T) {
	for name, c := range map[string]struct {
		kind                   Kind
		declared, stored, want table // want is nil if nothing changes
	}{
		"numbers": {Queue, table{"x-expires": " 42", "x-message-ttl": 42.0, "x-delivery-limit": "-1"}, nil,
			table{"x-expires": int64(42), "x-message-ttl": int64(42), "x-delivery-limit": int64(-1)}},
		"names": {Queue, table{"x-queue-type": "quorum ", "x-group-key": " header : a:b ", "x-single-active-consumer": "True"}, nil,
			table{"x-queue-type": "quorum", "x-group-key": "header:a:b", "x-single-active-consumer": true}},
		"exchange": {Exchange, table{"hash-header": " id", "x-delayed-type": []byte("topic"), "x-recent-history-length": uint8(3)}, nil,
			table{"hash-header": "id", "x-delayed-type": "topic", "x-recent-history-length": int64(3)}},
		"integers keep their width":     {Queue, table{"x-max-length": int32(1)}, nil, nil},
		"unreadable values stay":        {Queue, table{"x-expires": "soon", "x-max-length": 2.5, "x-overflow": int32(1)}, nil, nil},
		"text that RabbitMQ refuses":    {Queue, table{"x-message-ttl": "1000", "x-max-length": "10"}, nil, nil},
		"dead-letter targets stay":      {Queue, table{"x-dead-letter-exchange": " x", "x-dead-letter-routing-key": "k "}, nil, nil},
		"an alternate exchange stays":   {Exchange, table{"alternate-exchange": " x"}, nil, nil},
		"unknown arguments stay":        {Queue, table{"expires": "1", "x-delayed-type": " a"}, nil, nil},
		"valid deduplication text":      {Queue, table{"x-cache-ttl": "5000", "x-message-deduplication": "true"}, nil, nil},
		"other deduplication text":      {Queue, table{"x-cache-ttl": "5e3"}, nil, table{"x-cache-ttl": int64(5000)}},
		"a stored form is equivalent":   {Queue, table{"x-group-key": "header: a"}, table{"x-group-key": "header: a"}, nil},
		"a stored double is its number": {Queue, table{"x-delivery-limit": "5"}, table{"x-delivery-limit": 5.0}, table{"x-delivery-limit": 5.0}},
		"ignored text is not a number":  {Queue, table{"x-delivery-limit": int64(5)}, table{"x-delivery-limit": "5"}, nil},
	} {
		original := maps.Clone(c.declared)
		if c.want == nil {
			c.want = original
		}
		if got := c.kind.Canonical(c.declared, c.stored); !reflect.DeepEqual(got, c.want) || !reflect.DeepEqual(c.declared, original) {
			t.Errorf("%s: got %#v, want %#v; the input is now %#v", name, got, c.want, c.declared)
		}
	}
}

func TestCanonicalPolicy(t *testing.T) {
	got := Policy(table{"message-ttl": "42", "max-length": 1e3, "overflow": " drop-head", "x-group-key": "header: a", "dead-letter-exchange": " x"})
	want := table{"message-ttl": int64(42), "max-length": int64(1000), "overflow": "drop-head", "x-group-key": "header:a", "dead-letter-exchange": " x"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
	if warnings := PolicyWarnings(got); len(warnings) != 1 || !strings.Contains(warnings[0], `dead-letter-exchange " x"`) {
		t.Errorf("warnings: %q", warnings)
	}
}

func TestIgnoredValuesAreRefusedUnlessStored(t *testing.T) {
	for _, args := range []table{{"x-delivery-limit": "many"}, {"x-delivery-limit": 1.5}, {"x-delayed-retry-type": "always"}, {"x-delayed-retry-min": -1}} {
		q := &topology.Queue{Arguments: args}
		if CheckQueue(q, nil) == nil || CheckQueue(q, args) != nil || len(Queue.Ineffective(args)) != 1 {
			t.Errorf("%v: new: %v; stored: %v, with warnings %q", args, CheckQueue(q, nil), CheckQueue(q, args), Queue.Ineffective(args))
		}
	}
	valid := table{"x-delivery-limit": 5.0, "x-delayed-retry-type": "all", "x-delayed-retry-min": nil, "x-cache-ttl": "5"}
	if err := CheckQueue(&topology.Queue{Arguments: valid}, nil); err != nil || Queue.Ineffective(valid) != nil {
		t.Errorf("valid arguments: %v, %q", err, Queue.Ineffective(valid))
	}
}

func TestSuggestions(t *testing.T) {
	for kind, cases := range map[Kind]map[string]string{
		Queue:    {"x-mesage-ttl": "x-message-ttl", "X_MAX_LENGTH": "x-max-length", "expires": "x-expires", "x-group-key ": "x-group-key", "x-team": ""},
		Exchange: {"x-alternate-exchange": "alternate-exchange", "x-delay-type": "", "x-delayed-typ": "x-delayed-type"},
		Binding:  {"x-macth": "x-match", "match": ""},
		Consumer: {"x-browser": "x-browse", "x-stream-ofset": "x-stream-offset", "x-stream-consumer": "x-stream-consumer-name"},
	} {
		for name, want := range cases {
			if got := kind.Suggest(name); got != want {
				t.Errorf("%s argument %q: suggested %q, want %q", kind, name, got, want)
			}
		}
	}
}

func TestArgumentsOfRabbitMQAndItsPluginsCauseNoWarning(t *testing.T) {
	names := strings.Fields(`x-binding-key x-bound-from x-cancel-on-ha-failover x-credit x-downstream-name x-downstream-vhost x-ha-policy
		x-internal-purpose x-internal-queue x-jms-selector x-mqtt-subscription-opts x-quorum-target-group-size x-stream-partition-order
		x-super-stream x-mqtt-filter x-jms-topic x-jms-filters x-jms-no-local x-jms-shared x-xmpp-gateway`)
	for _, list := range known {
		names = append(names, list...)
	}
	for kind := range known {
		for _, name := range names {
			if got := kind.Suggest(name); got != "" {
				t.Errorf("%s argument %q: suggested %q", kind, name, got)
			}
		}
	}
}

func TestLocalLimitsArePolicyKeysOnly(t *testing.T) {
	got := Queue.Warnings(topology.Arguments{"x-local-max-age": "1D"})
	if want := `unknown argument "x-local-max-age" has no effect; set local-max-age in a policy`; len(got) != 1 || got[0] != want {
		t.Errorf("the warnings are %q, want %q", got, want)
	}
	p := Policy(map[string]any{"local-max-age": " 1D", "local-max-length-bytes": "42"})
	if p["local-max-age"] != "1D" || p["local-max-length-bytes"] != int64(42) {
		t.Errorf("the policy is converted to %v", p)
	}
}
