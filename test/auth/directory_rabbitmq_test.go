//go:build long

package auth

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/auth/ldap"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/live"
)

// These queries let members of the "users" group access any resource without "forbidden" in its name.
const (
	vhostQuery    = `{'and', [{in_group, "cn=users,ou=groups,dc=example,dc=com"}, {'not', {equals, "${vhost}", "forbidden"}}]}`
	resourceQuery = `{for, [{resource, exchange, {constant, true}}, {resource, queue, {'not', {match, "${name}", "forbidden|broken"}}}]}`
	topicQuery    = `{'not', {match, "${routing_key}", "forbidden"}}`
)

// The test compares Warren with RabbitMQ's rabbitmq_auth_backend_ldap. Both brokers get the same client and the same queries.
func TestB12LDAPBackendMatchesRabbitMQ(t *testing.T) {
	d := startDirectory(t)
	rabbit, err := cluster.RunRabbitMQWith(t.Context(), cluster.RabbitMQOptions{Size: 1, Plugins: []string{"rabbitmq_auth_backend_ldap"},
		Config: fmt.Sprintf("auth_backends.1 = ldap\nauth_ldap.servers.1 = localhost\nauth_ldap.port = %d\nauth_ldap.user_dn_pattern = cn=${username},%s\n", d.port, people),
		Terms:  fmt.Sprintf("[{rabbitmq_auth_backend_ldap, [{vhost_access_query, %s}, {resource_access_query, %s}, {topic_access_query, %s}]}].\n", vhostQuery, resourceQuery, topicQuery)})
	if err != nil {
		t.Fatal(err)
	}
	defer rabbit.Close()
	codes := use(t, rabbit.Nodes[0].AMQP)
	t.Logf("RabbitMQ refuses with %v", codes)
	cfg := node.Config{Auth: node.Auth{
		Backends: []node.Step{{Authenticates: node.LDAP, Authorizes: node.LDAP}},
		LDAP:     ldap.Config{Servers: []string{"localhost"}, Port: d.port, UserDN: "cn=${username}," + people, VHost: vhostQuery, Resource: resourceQuery, Topic: topicQuery},
	}}
	if got := use(t, live.Start(t, cfg, "n1")[0].AMQP); !slices.Equal(got, codes) {
		t.Errorf("refused with %v, by RabbitMQ with %v", got, codes)
	}
}

// The test checks the expectations of TestB12LDAPQueriesInAdvancedConfig against the RabbitMQ that "make rabbitmq" installs.
func TestB12LDAPQueriesInRabbitMQ(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	for name, layout := range layouts {
		t.Run(name, func(t *testing.T) {
			d := startDirectory(t)
			conf, advanced := layout(d)
			rabbit, err := cluster.RunRabbitMQWith(t.Context(), cluster.RabbitMQOptions{
				Size: 1, Prefix: filepath.Join(root, "bin", "rabbitmq"), Config: conf, Terms: advanced,
				Plugins: []string{"rabbitmq_auth_backend_ldap", "rabbitmq_management", "rabbitmq_mqtt"},
			})
			if err != nil {
				t.Fatal(err)
			}
			rabbit.CloseAfter(t)
			checkDecisions(t, rabbit.Nodes[0], func(want decision) bool { return want != refused })
			checkDeletedUser(t, rabbit.Nodes[0], d)
		})
	}
}
