//go:build system

package sim

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestANodeThatIsRevivedWithoutAMajorityLeadsAgain(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		n := c.Machines[0].Node()
		if err := n.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		heal := c.Isolate(0)
		time.Sleep(10 * time.Second)
		if err := n.Revive(t.Context()); err == nil {
			t.Fatal("the meta group has recorded the change without a majority")
		}
		heal()
		time.Sleep(2 * time.Minute)
		var groups []struct{ Leader string }
		c.Connect("operator", c.Machines[1]).api(c.Machines[1], http.MethodGet, "/api/warren/groups", "", &groups)
		if leaders, _ := json.Marshal(groups); !strings.Contains(string(leaders), c.Machines[0].Name) {
			t.Errorf("the groups have the leaders %s", leaders)
		}
	})
}
