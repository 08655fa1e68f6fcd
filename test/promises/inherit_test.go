//go:build system

package promises

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

var waitingScopes = map[string]string{
	"/queues/%2F/jobs":   `{"durable":true,"arguments":{"x-message-deduplication":true,"x-deduplication-scope":"waiting"}}`,
	"/policies/%2F/jobs": `{"pattern":"^jobs$","definition":{"deduplication-scope":"waiting"}}`,
}

func TestInheritAndTheScopeWaitingAreRefusedUntilTheLastNodeIsUpgraded(t *testing.T) {
	someReleases(t, func(r release) bool { return r.level == level.Sixth }, func(t *testing.T, released, current build) {
		const path, body = "/policies/%2F/top", `{"pattern":"^q$","priority":1,"definition":{"inherit":true,"max-unacked":1}}`
		refusal := regexp.MustCompile("'inherit' needs cluster level 7|inherit.* are not recognised") // of the current and the released version
		ctx := within(t, testPatience)
		u := &upgrade{Warren: newCluster(t, released, featureCluster(t, 3, 1, released.level)), t: t}
		check(t, u.Serve(ctx))
		call(t, u.Nodes[0], "PUT", "/queues/%2F/q", `{"durable":true}`)
		call(t, u.Nodes[0], "PUT", "/policies/%2F/base", `{"pattern":"^q$","definition":{"max-length":7}}`)
		for upgraded, n := range u.Nodes {
			for _, asked := range u.Nodes {
				eventually(t, func() error {
					code, text := request(t, asked.HTTP, "PUT", "/api"+path, body)
					if code < 300 {
						t.Fatalf("%s accepts inherit with %d upgraded nodes", asked.Name, upgraded)
					}
					if code != http.StatusBadRequest || !refusal.Match(text) {
						return fmt.Errorf("%s responds with %d %s", asked.Name, code, text)
					}
					return nil
				})
				for at, waiting := range waitingScopes {
					if code, text := request(t, asked.HTTP, "PUT", "/api"+at, waiting); code != http.StatusBadRequest {
						t.Errorf("%s with %d upgraded nodes: PUT %s gets %d %s", asked.Name, upgraded, at, code, text)
					}
				}
			}
			check(t, n.Stop(ctx))
			n.Become(current.binary)
			check(t, n.Start())
			check(t, n.AwaitReady(ctx))
			check(t, u.AwaitWhole(ctx))
		}
		u.awaitLevel(ctx, level.Known)
		call(t, u.Nodes[0], "PUT", path, body)
		for at, waiting := range waitingScopes {
			call(t, u.Nodes[0], "PUT", at, waiting)
		}
		for _, n := range u.Nodes {
			got := fmt.Sprint(call(t, n, "GET", "/queues/%2F/q?columns=effective_policy_definition", ""))
			if !strings.Contains(got, "max-length:7 max-unacked:1") {
				t.Errorf("%s reports %s", n.Name, got)
			}
		}
	})
}
