package management

import "testing"

func TestShortHostNameMatchesItsFullyQualifiedName(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"host", "host", true},
		{"host", "HOST.example.com", true},
		{"host.example.com", "host", true},
		{"host.example.com", "host.example.com", true},
		{"host.example.com", "host.example.org", false},
		{"host", "host2", false},
		{"", "", false},
	} {
		if same := SameHost(c.a, c.b); same != c.same {
			t.Errorf("SameHost(%q, %q) = %v", c.a, c.b, same)
		}
	}
}

func TestNodeNamePrefixIsOptionalWhenMatching(t *testing.T) {
	for _, c := range []struct {
		node, name string
		called     bool
	}{
		{"n1", "n1", true},
		{"n1", "rabbit@n1", true},
		{"n1", "rabbit@n1.example.com", true},
		{"rabbit@n1", "rabbit@n1", true},
		{"rabbit@n1", "n1", true},
		{"rabbit@n1", "hare@n1", false},
		{"rabbit@n1", "rabbit@n2", false},
		{"rabbit@n1", "rabbit", false},
		{"n1", "", false},
	} {
		if called := MatchesNodeName(c.node, c.name); called != c.called {
			t.Errorf("IsCalled(%q, %q) = %v", c.node, c.name, called)
		}
	}
}

func TestRabbitMQStyleNodeNamesAreResolved(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"GET /api/nodes/rabbit@n1?columns=name", 200, `{"name":"n1"}`},
		{"GET /api/nodes/rabbit@nobody", 404, objectNotFound},
		{"GET /api/healthchecks/node/rabbit@N1.example.com", 200, `"ok"`},
	})
}
