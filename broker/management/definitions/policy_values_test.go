package definitions

import (
	"testing"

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
