package restore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/restore"
)

const backedUp = `{
	"vhosts": [{"name": "/", "description": "production"}, {"name": "v"}],
	"users": [{"name": "guest", "password_hash": "a"}, {"name": "app", "password_hash": "b"}],
	"permissions": [{"user": "app", "vhost": "v", "read": ".*"}],
	"global_parameters": [{"name": "internal_cluster_id", "value": "x"}],
	"parameters": [{"vhost": "v", "component": "shovel", "name": "s", "value": {"src-uri": "amqp://u:secret@h"}}],
	"policies": [{"vhost": "v", "name": "matches", "pattern": "^q"}, {"vhost": "v", "name": "other", "pattern": "^r"}],
	"exchanges": [{"vhost": "v", "name": "x", "type": "topic"}, {"vhost": "v", "name": "y"}],
	"queues": [{"vhost": "v", "name": "q", "arguments": {"x-max-length": 9007199254740993}}],
	"bindings": [{"vhost": "v", "source": "x", "destination": "q", "destination_type": "queue"}]
}`

const fresh = `"vhosts": [{"name": "/"}], "users": [{"name": "guest", "password_hash": "salted otherwise"}]`

func names(list []definition) string {
	var all []string
	for _, d := range list {
		all = append(all, d.text("name")+d.text("user")+d.text("source"))
	}
	return strings.Join(all, " ")
}

func TestPlan(t *testing.T) {
	changed := func(old, new string) string { return strings.Replace(backedUp, old, new, 1) }
	const everything = "/ v guest app app s matches other x y q"
	for _, c := range []struct {
		name, cluster string
		opts          Options
		state         restore.State

		conflict, warning, definitions, bindings, login string
		deletions, queues                               int
	}{
		{name: "a new cluster's defaults are replaced", cluster: "{" + fresh + "}", definitions: everything, bindings: "x", queues: 1},
		{name: "the login user is replaced last", cluster: "{" + fresh + "}", opts: Options{User: "guest"},
			definitions: "/ v app app s matches other x y q", bindings: "x", login: "guest", queues: 1},
		{name: "defaults that are in use conflict", cluster: "{" + fresh + `, "queues": [{"vhost": "/", "name": "mine"}]}`,
			conflict: `virtual host "/" has a different definition, user "guest" has a different definition`},
		{name: "the login user is no conflict for a resumed restore", cluster: changed(`"a"`, `"c"`), opts: Options{User: "guest"}, state: restore.Partial,
			definitions: "/ v app app s matches other x y q", bindings: "x", login: "guest", queues: 1},
		{name: "equal definitions and a paused shovel", cluster: changed(`"name": "s",`, `"name": "s", "paused": true,`), state: restore.Complete, definitions: everything, bindings: "x"},
		{name: "a conflict shows no secret", cluster: changed("secret", "other"), conflict: `parameter "shovel" "s" in virtual host "v" has a different definition`},
		{name: "large numbers are compared exactly", cluster: changed("993", "992"), conflict: `queue "q" in virtual host "v" has a different definition`},
		{name: "messages conflict", cluster: backedUp, state: restore.Occupied, conflict: `queue "q" in virtual host "v" is occupied`},
		{name: "overwriting keeps the cluster's own bindings", cluster: changed(`"source": "x"`, `"source": "y"`), opts: Options{VHost: "v", Queue: "q", Overwrite: true},
			state: restore.Complete, definitions: "q y", bindings: "x y", deletions: 1, queues: 1},
		{name: "a virtual host brings its users", cluster: "{" + fresh + "}", opts: Options{VHost: "v"}, definitions: "v app s matches other x y q app", bindings: "x", queues: 1},
		{name: "a queue brings its exchanges and policies", cluster: "{" + fresh + "}", opts: Options{VHost: "v", Queue: "q"}, definitions: "q v matches x", bindings: "x", queues: 1},
		{name: "objects outside the scope are never replaced", cluster: changed("topic", "direct"), opts: Options{VHost: "v", Queue: "q", Overwrite: true},
			warning: `exchange "x" in virtual host "v" differs`, definitions: "q", bindings: "x", queues: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			all, err := parseDefinitions([]byte(backedUp))
			if err != nil {
				t.Fatal(err)
			}
			name, status := restore.Name{VHost: "v", Name: "q"}, restore.Status{State: c.state, Reason: "is occupied"}
			if c.state == "" {
				status.State = restore.Empty
			}
			target := cluster{queues: map[restore.Name]restore.Status{name: status}, defaultUser: "guest", defaultVHost: "/"}
			if target.definitions, err = parseDefinitions([]byte(c.cluster)); err != nil {
				t.Fatal(err)
			}
			p := makePlan(c.opts, export{definitions: all}, []restore.Queue{{Name: name}}, target)
			if got := strings.Join(p.conflicts, ", "); got != c.conflict {
				t.Fatalf("conflicts: %s\nwant %s", got, c.conflict)
			} else if got != "" {
				return
			}
			got := fmt.Sprintf("%q", []any{names(p.definitions), names(p.bindings), names(p.login), fmt.Sprint(len(p.deletions), len(p.queues))})
			if want := fmt.Sprintf("%q", []any{c.definitions, c.bindings, c.login, fmt.Sprint(c.deletions, c.queues)}); got != want {
				t.Errorf("plan: %s\nwant %s", got, want)
			}
			if warnings := strings.Join(p.warnings, "\n"); !strings.HasPrefix(warnings, c.warning) || (c.warning == "" && warnings != "") {
				t.Errorf("warnings: %s\nwant %s", warnings, c.warning)
			}
		})
	}
}
