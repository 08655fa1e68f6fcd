package definitions

import (
	"context"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

func TestImportConvertsWrittenPoliciesButNotStoredOnes(t *testing.T) {
	const policies = `"policies":[{"name":"p","pattern":"","apply-to":" queues","definition":{"group-key":"header: a"}}],
		"parameters":[{"component":"operator_policy","name":"p","value":{"pattern":"","definition":{"group-key":"header: a"}}}]}`
	for start, want := range map[string]string{`{`: "header:a", `{"product_name":"Warren",`: "header: a"} {
		s := &store{top: topology.New()}
		if _, err := Import(t.Context(), config(s, "/"), []byte(start+policies)); err != nil {
			t.Fatal(err)
		}
		for _, operator := range []bool{false, true} {
			if got := s.top.Policy("/", operator, "p").Definition["group-key"]; got != want {
				t.Errorf("%s operator %t: group-key is %q, want %q", start, operator, got, want)
			}
		}
	}
}

// policyOrder records the policies that an import sets.
type policyOrder struct {
	*store
	names []string
}

func (o *policyOrder) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	if set, ok := c.(topology.SetPolicy); ok {
		o.names = append(o.names, set.Policy.Name)
	}
	return o.store.Apply(ctx, c)
}

func TestImportSetsInheritedRoutesAndOverridingLimitsFirst(t *testing.T) {
	o := &policyOrder{store: &store{top: topology.New()}}
	cfg := config(o.store, "/")
	cfg.Topology = o
	_, err := Import(t.Context(), cfg, []byte(`{"policies":[
		{"name":"base","pattern":"","priority":-1,"definition":{"max-length":1}},
		{"name":"a-limit","pattern":"","priority":2,"definition":{"inherit":true,"max-length":1000}},
		{"name":"b-key","pattern":"","priority":2,"definition":{"inherit":true,"dead-letter-routing-key":"k"}},
		{"name":"ttl","pattern":"","priority":1,"definition":{"inherit":true,"message-ttl":5}},
		{"name":"route","pattern":"","definition":{"inherit":true,"dead-letter-exchange":"x"}}]}`))
	if got := strings.Join(o.names, " "); err != nil || got != "b-key route a-limit ttl base" {
		t.Errorf("the order is %q: %v", got, err)
	}
}

// Below its level, the scope would leave the queue with a window, which drops retries.
func TestImportRefusesTheScopeWaitingOfANewerClusterBelowLevel7(t *testing.T) {
	const queues = `"queues":[{"name":"q","durable":true,"arguments":{"x-message-deduplication":true,"x-deduplication-scope":"waiting"}}]}`
	for version, refused := range map[string]bool{"0.6.0": true, "0.5.0": false} {
		s := &store{top: topology.New()}
		s.top.SetLevel(level.Sixth)
		_, err := Import(t.Context(), config(s, "/"), []byte(`{"product_name":"Warren","product_version":"`+version+`","exact":{},`+queues))
		if (s.top.Queue("/", "q") == nil) != refused || (refused && (err == nil || !strings.Contains(err.Error(), "level 7"))) {
			t.Errorf("an exact export of %s: %v", version, err)
		}
	}
}
