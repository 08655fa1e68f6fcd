package node_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// administrator sends requests to the HTTP API of one node. The password is the user's name.
type administrator struct {
	t             *testing.T
	address, user string
}

func (a administrator) expect(code int, want, method, path, body string) {
	a.t.Helper()
	r, err := http.NewRequestWithContext(a.t.Context(), method, "http://"+a.address+"/api/"+path, strings.NewReader(body))
	noError(a.t, err)
	r.SetBasicAuth(a.user, a.user)
	r.Header.Set("Content-Type", "application/json")
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	noError(a.t, err)
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if noError(a.t, err); response.StatusCode != code || !strings.Contains(string(got), want) {
		a.t.Fatalf("%s %s: %d %s, want %d with %q", method, path, response.StatusCode, got, code, want)
	}
}

func TestAClusterWithOnlyItsNameAndItsAdministratorCanFollow(t *testing.T) {
	t.Parallel()
	east := administrator{t, live.Start(t, node.Config{}, "east")[0].HTTP, "guest"}
	west := administrator{t, live.Start(t, node.Config{}, "west")[0].HTTP, "guest"}
	east.expect(201, "", "PUT", "users/link", `{"password":"link","tags":"standby"}`)
	west.expect(204, "", "PUT", "cluster-name", `{"name":"the west"}`)
	west.expect(201, "", "PUT", "users/admin", `{"password":"admin","tags":"administrator"}`)
	west.expect(201, "", "PUT", "global-parameters/mine", `{"value":1}`)
	follow := `{"urls":["http://` + east.address + `"],"own_urls":["http://` + west.address + `"],"user":"link","password":"link"}`
	west.expect(409, "it has users, parameters;", "PUT", "standby", follow)
	west.user = "admin"
	west.expect(409, "it has parameters;", "PUT", "standby", follow)
	west.expect(204, "", "DELETE", "global-parameters/mine", "")
	west.expect(200, `"role":"standby"`, "PUT", "standby", follow)
	west.expect(200, "the west", "GET", "cluster-name", "")
}
