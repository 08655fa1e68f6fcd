//go:build system

package auth

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

// layouts are the ways to divide the LDAP settings between rabbitmq.conf and advanced.config.
var layouts = map[string]func(d directory) (conf, advanced string){
	"queries in advanced.config": func(d directory) (conf, advanced string) {
		return fmt.Sprintf(`auth_backends.1 = ldap
auth_ldap.servers.1 = 127.0.0.1
auth_ldap.port = %d
auth_ldap.timeout = 60000
auth_ldap.user_dn_pattern = cn=${username},%s
auth_ldap.group_lookup_base = %s
`, d.port, people, groups), "[{rabbitmq_auth_backend_ldap, [" + accessQueries() + "]}].\n"
	},
	"everything in advanced.config": func(d directory) (conf, advanced string) {
		return "", fmt.Sprintf(`[{rabbit, [{auth_backends, [rabbit_auth_backend_ldap]}]},
{rabbitmq_auth_backend_ldap, [
	{servers, ["127.0.0.1"]}, {port, %d}, {timeout, infinity},
	{dn_lookup_attribute, "cn"}, {dn_lookup_base, %q}, {dn_lookup_bind, {"cn=admin,dc=example,dc=com", "admin"}},
	{group_lookup_base, %q}, {other_bind, as_user},
	%s]}].
`, d.port, people, groups, accessQueries())
	},
}

// TestB12LDAPQueriesInRabbitMQ checks the same expectations against RabbitMQ.
func TestB12LDAPQueriesInAdvancedConfig(t *testing.T) {
	t.Parallel()
	for name, layout := range layouts {
		t.Run(name, func(t *testing.T) {
			d, dir := startDirectory(t), t.TempDir()
			conf, advanced := layout(d)
			for file, text := range map[string]string{"rabbitmq.conf": conf, "advanced.config": advanced} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			w := cluster.RunForTest(t.Context(), t, cluster.Options{Size: 1, Protocols: true, Args: []string{"--config", filepath.Join(dir, "rabbitmq.conf")}})
			checkDecisions(t, w.Nodes[0], func(want decision) bool { return want == admitted })
			checkDeletedUser(t, w.Nodes[0], d)
		})
	}
}

// checkDecisions runs accessCases and queryForms. admits says whether this broker must admit a case.
func checkDecisions(t *testing.T, n *cluster.Node, admits func(decision) bool) {
	t.Helper()
	for _, vhost := range accessVHosts {
		if err := (request{"PUT", "vhosts/" + vhost, "{}"}).try(t, n, "root"); err != nil {
			t.Fatal(err)
		}
	}
	counts := make(map[decision]int)
	check := func(query string, c accessCase) {
		counts[c.want]++
		t.Run(fmt.Sprintf("%s %T %[2]v", c.user, c.do), func(t *testing.T) {
			if err := c.do.try(t, n, c.user); (err == nil) != admits(c.want) {
				t.Errorf("query %s: got the refusal %v, want admitted = %v", query, err, admits(c.want))
			}
		})
	}
	for query, cases := range accessCases {
		for _, c := range cases {
			check(query, c)
		}
	}
	for i, form := range queryForms {
		name := fmt.Sprint("form-", i)
		check(form.query, accessCase{"anna", declare(name), form.plain})
		check(form.query, accessCase{"anna", publish{"amq.topic", name}, form.plain})
		check(not(form.query), accessCase{"anna", declare(name + "-negated"), form.negated})
		check(not(form.query), accessCase{"anna", publish{"amq.topic", name + "-negated"}, form.negated})
	}
	t.Logf("expected %d admitted, %d refused, and %d admitted only by RabbitMQ", counts[admitted], counts[refused], counts[onlyRabbitMQ])
}

// checkDeletedUser verifies that a user who leaves the directory loses access on an open connection, even if the query reads no entry.
func checkDeletedUser(t *testing.T, n *cluster.Node, d directory) {
	t.Helper()
	ch := openChannel(t, n, "bert")
	admin, err := goldap.DialURL(fmt.Sprint("ldap://127.0.0.1:", d.port))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if err := errors.Join(admin.Bind("cn=admin,dc=example,dc=com", "admin"), admin.Del(goldap.NewDelRequest("cn=bert,"+people, nil))); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = wait.Poll(ctx, 100*time.Millisecond, func() error {
		if _, err := ch.QueueDeclare("", false, false, true, false, nil); err == nil {
			return errors.New("the deleted user can still declare queues")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
