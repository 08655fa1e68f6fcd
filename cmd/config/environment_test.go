package config

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryRabbitMQVariableIsUsedOrCausesAWarning(t *testing.T) {
	const secret = "a-value-that-must-not-be-logged"
	unused := strings.Fields(`RABBITMQ_CTL_ERL_ARGS RABBITMQ_ENABLE_LDAP RABBITMQ_ERL_COOKIE RABBITMQ_LDAP_SERVER_PORT
		RABBITMQ_NODE_TYPE RABBITMQ_SECURE_PASSWORD RABBITMQ_SOMETHING_NEW RABBITMQ_SSL_CA_FILE`)
	m := with("cluster_name = $(RABBITMQ_REGION)")
	m.files["/password"] = secret
	m.environment = map[string]string{
		"RABBITMQ_DEFAULT_USER": "app", "RABBITMQ_PASSWORD_FILE": "/password", "RABBITMQ_REGION": "west", "RABBITMQ_EMPTY": "", "OTHER": "1",
		// Kubernetes adds these variables for Services named rabbitmq, rabbitmq-node and rabbitmq-dist.
		"RABBITMQ_SERVICE_HOST": "10.0.0.1", "RABBITMQ_SERVICE_PORT": "5672", "RABBITMQ_SERVICE_PORT_HTTP_STATS": "15672",
		"RABBITMQ_PORT": "tcp://10.0.0.1:5672", "RABBITMQ_PORT_5672_TCP": "tcp://10.0.0.1:5672", "RABBITMQ_PORT_5672_TCP_ADDR": "10.0.0.1",
		"RABBITMQ_PORT_5672_TCP_PORT": "5672", "RABBITMQ_PORT_5672_TCP_PROTO": "tcp",
		"RABBITMQ_NODE_PORT": "tcp://10.0.0.2:5673", "RABBITMQ_NODE_SERVICE_HOST": "10.0.0.2", "RABBITMQ_DIST_PORT": "tcp://10.0.0.3:25672",
	}
	for _, name := range unused {
		m.environment[name] = secret
	}
	from := m.sources()
	from.Variables = func() (list []string) {
		for name, value := range m.environment {
			list = append(list, name+"="+value)
		}
		return list
	}
	s := New()
	if err := s.Load(from); err != nil || s.Node.Listen != ":5672" {
		t.Fatalf("listens on %q, %v", s.Node.Listen, err)
	}
	var named []string
	for _, w := range s.Warnings {
		named = append(named, strings.Fields(w)[0])
	}
	slices.Sort(named)
	if !slices.Equal(named, unused) {
		t.Errorf("warnings name %v, want %v", named, unused)
	}
	if all := strings.Join(s.Warnings, "\n"); strings.Contains(all, secret) || !strings.Contains(all, "use WARREN_SECRET") {
		t.Errorf("want advice and no values:\n%s", all)
	}
}
